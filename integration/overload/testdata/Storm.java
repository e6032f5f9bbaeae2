import java.io.FileReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Storm FILE COUNT lets many consumers with the file's settings log in at once, and read the metadata. */
public class Storm {
    public static void main(String[] args) throws Exception {
        var config = new Properties();
        try (var in = new FileReader(args[0])) {
            config.load(in);
        }
        var served = new AtomicInteger();
        var threads = new ArrayList<Thread>();
        for (int i = Integer.parseInt(args[1]); i > 0; i--) {
            // A consumer connects only when it is first used.
            var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            threads.add(new Thread(() -> {
                consumer.listTopics(Duration.ofMinutes(5));
                served.incrementAndGet();
            }));
        }
        long began = System.nanoTime();
        threads.forEach(Thread::start);
        for (var thread : threads) thread.join();
        System.out.printf("%d clients have their metadata after %d s%n", served.get(), Duration.ofNanos(System.nanoTime() - began).toSeconds());
        System.exit(0);
    }
}
