import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * FlinkCount BOOTSTRAP INPUT OUTPUT KEYS NAMING_STRATEGY CHECKPOINT_DIR [CHECKPOINT_TO_RESTORE]
 *
 * Groups the input's numbers by their remainder modulo KEYS, and counts each group in keyed state. It writes
 * "NUMBER COUNT" for each input to an exactly-once sink, and exits if the job fails.
 */
public class FlinkCount {
    public static void main(String[] args) {
        try {
            run(args);
        } catch (Throwable failure) {
            failure.printStackTrace();
        }
        Runtime.getRuntime().halt(1);
    }

    static void run(String[] args) throws Exception {
        int keys = Integer.parseInt(args[3]);
        Configuration config = new Configuration();
        config.setString("execution.checkpointing.interval", "1 s");
        config.setString("execution.checkpointing.dir", "file://" + args[5]);
        config.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        config.setString("restart-strategy.type", "none");
        config.setString("jobmanager.bind-host", "localhost");
        config.setString("rest.bind-address", "localhost");
        if (args.length > 6) {
            config.setString("execution.state-recovery.path", "file://" + args[6]);
        }

        KafkaSource<String> source = KafkaSource.<String>builder()
            .setBootstrapServers(args[0])
            .setTopics(args[1])
            .setGroupId("count")
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
            .setBootstrapServers(args[0])
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("count")
            .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(args[4]))
            // Flink's default of an hour exceeds the brokers' default transaction.max.timeout.ms.
            .setProperty("transaction.timeout.ms", "900000")
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic(args[2])
                .<String>setKeySerializationSchema(result -> key(result.split(" ")[0], keys).getBytes(UTF_8))
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .build();

        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(2, config);
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("input")
            .keyBy(number -> key(number, keys))
            .map(new Count()).uid("count")
            .sinkTo(sink).uid("output");
        env.execute("count");
    }

    static String key(String number, int keys) {
        return Integer.toString(Integer.parseInt(number) % keys);
    }

    static class Count extends RichMapFunction<String, String> implements CheckpointedFunction {
        private transient ValueState<Integer> count;
        private transient boolean snapshotTaken;

        @Override
        public void initializeState(FunctionInitializationContext context) {
            count = context.getKeyedStateStore().getState(new ValueStateDescriptor<>("count", Integer.class));
        }

        @Override
        public void snapshotState(FunctionSnapshotContext context) {
            snapshotTaken = true;
        }

        @Override
        public String map(String number) throws Exception {
            if (snapshotTaken) {
                // The sink commits on this thread, so a pause gives a kill time to come between checkpoint and commit.
                snapshotTaken = false;
                Thread.sleep(400);
            }
            count.update(count.value() == null ? 1 : count.value() + 1);
            return number + " " + count.value();
        }
    }
}
