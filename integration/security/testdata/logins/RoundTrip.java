import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Arguments: a number of re-authentications, then files of client properties. For each file, it
 * produces the client id to the topic of that name until it has re-authenticated so often, and
 * prints the topic's first value.
 */
public class RoundTrip {
    public static void main(String[] args) throws Exception {
        for (String file : List.of(args).subList(1, args.length)) {
            Properties properties = new Properties();
            try (FileReader reader = new FileReader(file)) {
                properties.load(reader);
            }
            properties.put("fetch.max.wait.ms", "20");
            String topic = properties.getProperty("client.id");
            try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
                do {
                    producer.send(new ProducerRecord<>(topic, topic)).get();
                } while (reauthentications(producer) < Integer.parseInt(args[0]));
            }
            try (var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
                TopicPartition partition = new TopicPartition(topic, 0);
                consumer.assign(List.of(partition));
                consumer.seek(partition, 0);
                ConsumerRecords<String, String> records;
                do {
                    records = consumer.poll(Duration.ofSeconds(1));
                } while (records.isEmpty());
                System.out.println(records.iterator().next().value());
            }
        }
    }

    static double reauthentications(KafkaProducer<?, ?> producer) {
        return producer.metrics().values().stream()
            .filter(metric -> metric.metricName().name().equals("successful-reauthentication-total"))
            .mapToDouble(metric -> (Double) metric.metricValue()).sum();
    }
}
