import java.io.*;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Java's producer and consumer at their defaults. driver.go describes the commands. */
public class Clients {
    static final int MAX_RECORDS = 1 << 23, VALUE_BYTES = 1024, DRAIN_SECONDS = 360;
    static final long[] delays = new long[MAX_RECORDS];

    final String topic;
    final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
    final KafkaConsumer<byte[], byte[]> consumer;
    final Thread receiver = new Thread(this::receive);
    final Semaphore arrivals = new Semaphore(0);
    volatile boolean closed;
    volatile long stopAt;
    Thread sender;
    int sent, reported;

    Clients(String bootstrap, String topic, int partitions, int producerCount) {
        this.topic = topic;
        Arrays.fill(delays, -1);
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
        for (int i = 0; i < producerCount; i++) {
            producers.add(new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer()));
            producers.get(i).partitionsFor(topic);
        }
        consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var all = new ArrayList<TopicPartition>();
        for (int i = 0; i < partitions; i++) all.add(new TopicPartition(topic, i));
        consumer.assign(all);
        consumer.endOffsets(all).forEach(consumer::seek);
        receiver.start();
    }

    void receive() {
        while (!closed) {
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                var value = ByteBuffer.wrap(record.value());
                int number = value.getInt();
                if (delays[number] >= 0 || value.limit() != VALUE_BYTES) {
                    throw new IllegalStateException("record " + number + " is repeated or has the wrong size");
                }
                delays[number] = System.nanoTime() - value.getLong();
                arrivals.release();
            }
        }
        consumer.close();
    }

    void send(int rate) {
        long began = System.nanoTime();
        for (long i = 0; sent < MAX_RECORDS; i++, sent++) {
            long due = rate == 0 ? System.nanoTime() : began + i * 1_000_000_000 / rate;
            for (long wait; (wait = due - System.nanoTime()) > 0; ) LockSupport.parkNanos(wait);
            if (due > stopAt) return;
            byte[] key = new byte[8], value = ByteBuffer.allocate(VALUE_BYTES).putInt(sent).putLong(due).array();
            ThreadLocalRandom.current().nextBytes(key);
            producers.get(sent % producers.size()).send(new ProducerRecord<>(topic, key, value), (metadata, error) -> {
                if (error != null) fail(error);
            });
        }
    }

    void start(int rate) {
        stopAt = Long.MAX_VALUE;
        sender = new Thread(() -> send(rate));
        sender.start();
    }

    void drain() throws InterruptedException {
        stopAt = System.nanoTime();
        sender.join();
        producers.forEach(KafkaProducer::flush);
        arrivals.tryAcquire(sent - reported, DRAIN_SECONDS, TimeUnit.SECONDS); // The report shows what is missing.
    }

    void report(PrintWriter out) {
        while (reported < sent) out.print(delays[reported++] + " ");
    }

    void close() throws InterruptedException {
        closed = true;
        producers.forEach(KafkaProducer::close);
        receiver.join();
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    public static void main(String[] args) throws InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var out = new PrintWriter(System.out, true);
        System.setOut(System.err); // Logs must not mix with the responses.
        Clients clients = null;
        for (var in = new Scanner(System.in); in.hasNext(); out.println()) {
            String command = in.next();
            switch (command) {
                case "open" -> clients = new Clients(in.next(), in.next(), in.nextInt(), in.nextInt());
                case "start" -> clients.start(in.nextInt());
                case "drain" -> clients.drain();
                case "report" -> clients.report(out);
                case "close" -> clients.close();
                default -> throw new IllegalArgumentException("unknown command " + command);
            }
        }
        System.exit(0);
    }
}
