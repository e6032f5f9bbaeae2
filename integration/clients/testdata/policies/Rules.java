import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.AlterConfigPolicy;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** The rules of policies_kafka_test.go as Kafka's two plugins. */
public class Rules implements CreateTopicPolicy, AlterConfigPolicy {
    private static final Map<String, String> DEFAULTS =
        Map.of("retention.ms", "604800000", "compression.type", "producer", "cleanup.policy", "delete");

    @Override
    public void validate(CreateTopicPolicy.RequestMetadata topic) {
        if (isExempt(topic.topic())) {
            return;
        }
        Map<Integer, List<Integer>> assigned = topic.replicasAssignments();
        require(topic.topic().matches("[a-z-]+"), "name");
        require((assigned == null ? topic.replicationFactor() : assigned.get(0).size()) >= 2, "replicas");
        require((assigned == null ? topic.numPartitions() : assigned.size()) <= 4, "partitions");
        Map<String, String> effective = new HashMap<>(DEFAULTS);
        effective.putAll(topic.configs());
        effective.forEach(Rules::checkConfig);
    }

    /** Kafka passes only the configs that the request changes, and null for a deleted one. */
    @Override
    public void validate(AlterConfigPolicy.RequestMetadata change) {
        if (change.resource().type() == ConfigResource.Type.BROKER) {
            checkConfig("retention.ms", change.configs().get("log.retention.ms"));
        } else if (!isExempt(change.resource().name())) {
            change.configs().forEach(Rules::checkConfig);
        }
    }

    private static boolean isExempt(String topic) {
        return topic.matches("tmp-.*");
    }

    private static void checkConfig(String key, String given) {
        String value = given == null ? DEFAULTS.get(key) : given;
        switch (key) {
            case "retention.ms" -> require(Long.parseLong(value) >= 3_600_000 && Long.parseLong(value) <= 2_592_000_000L, key);
            case "compression.type" -> require(value.matches("lz4|zstd"), key);
            case "cleanup.policy" -> require(value.equals("delete"), key);
            default -> { }
        }
    }

    private static void require(boolean holds, String rule) {
        if (!holds) {
            throw new PolicyViolationException("The topic breaks the rule for " + rule + ".");
        }
    }

    @Override
    public void configure(Map<String, ?> configs) { }

    @Override
    public void close() { }
}
