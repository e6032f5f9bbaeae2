import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts IMAGE several times with the two classes of Testcontainers' Kafka module in turn, and prints one line for each. */
public class Start {
    public static void main(String[] args) throws Exception {
        String image = args[0];
        startEmpty(image); // the library's first container also connects to the engine
        for (int i = 0; i < Integer.parseInt(args[1]); i++) {
            long emptyMs = startEmpty(image);
            long began = System.nanoTime();
            if (i % 2 == 0) {
                try (var kafka = new KafkaContainer(DockerImageName.parse(image).asCompatibleSubstituteFor("apache/kafka"))) {
                    kafka.start();
                    use(kafka.getBootstrapServers(), began, emptyMs);
                    Wait.forListeningPort().waitUntilReady(kafka); // this executes grep in the container
                }
            } else {
                try (var kafka = new ConfluentKafkaContainer(DockerImageName.parse(image).asCompatibleSubstituteFor("confluentinc/cp-kafka"))) {
                    kafka.start();
                    use(kafka.getBootstrapServers(), began, emptyMs);
                }
            }
        }
    }

    static long millisSince(long began) {
        return (System.nanoTime() - began) / 1_000_000;
    }

    static long startEmpty(String image) {
        long began = System.nanoTime();
        try (var empty = new GenericContainer<>(image)) {
            empty.withCommand("sh", "-c", "echo ready; sleep 300").waitingFor(Wait.forLogMessage("ready.*", 1)).start();
            return millisSince(began);
        }
    }

    static void use(String servers, long began, long emptyMs) throws Exception {
        long recordMs;
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", servers), new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("greetings", "hello")).get();
            recordMs = millisSince(began);
        }
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", "readers", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("greetings"));
            String consumed = consumer.poll(Duration.ofMinutes(1)).iterator().next().value();
            consumer.commitSync();
            System.out.printf("{\"EmptyMs\": %d, \"RecordMs\": %d, \"Consumed\": \"%s\"}%n", emptyMs, recordMs, consumed);
        }
    }
}
