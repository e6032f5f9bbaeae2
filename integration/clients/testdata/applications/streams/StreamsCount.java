import java.io.FileReader;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/**
 * StreamsCount PROPERTIES INPUT OUTPUT KEYS
 *
 * Groups the input's numbers by their remainder modulo KEYS, through a repartition topic, and counts each group in a
 * store with a changelog. It writes "NUMBER COUNT" for each input, and exits if a stream thread fails.
 */
public class StreamsCount {
    public static void main(String[] args) throws Exception {
        Properties config = new Properties();
        try (FileReader file = new FileReader(args[0])) {
            config.load(file);
        }
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        int keys = Integer.parseInt(args[3]);

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(args[1])
            .groupBy((key, number) -> Integer.toString(Integer.parseInt(number) % keys))
            .aggregate(() -> "none 0", (key, number, last) -> number + " " + (Integer.parseInt(last.split(" ")[1]) + 1))
            .toStream()
            .to(args[2]);

        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(failure -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
            return null;
        });
        streams.start();
    }
}
