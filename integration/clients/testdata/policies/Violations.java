import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;

/** Sends the requests of policies_test.go, and prints "NAME: ok" or "NAME: EXCEPTION: MESSAGE" for each. */
public class Violations {
    static void report(String name, KafkaFuture<?> result) throws InterruptedException {
        try {
            result.get();
            System.out.println(name + ": ok");
        } catch (ExecutionException e) {
            System.out.println(name + ": " + e.getCause().getClass().getSimpleName() + ": " + e.getCause().getMessage());
        }
    }

    static KafkaFuture<Void> set(Admin admin, ConfigResource.Type type, String name, String key, String value) {
        var op = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        return admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, name), List.of(op))).all();
    }

    public static void main(String[] args) throws Exception {
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", args[0]))) {
            var created = admin.createTopics(List.of(
                new NewTopic("few", 1, (short) 1),
                new NewTopic("many", 5, (short) 2),
                new NewTopic("Upper", 1, (short) 2),
                new NewTopic("short", 1, (short) 2).configs(Map.of("retention.ms", "1000")),
                new NewTopic("java", 1, (short) 2)));
            for (var topic : created.values().entrySet()) {
                report("create " + topic.getKey(), topic.getValue());
            }
            report("validate", admin.createTopics(List.of(new NewTopic("few", 1, (short) 1)), new CreateTopicsOptions().validateOnly(true)).all());
            report("grow", admin.createPartitions(Map.of("orders", NewPartitions.increaseTo(5))).all());
            report("alter", set(admin, ConfigResource.Type.TOPIC, "orders", "retention.ms", "-1"));
            report("default", set(admin, ConfigResource.Type.BROKER, "", "log.retention.ms", "86400000"));

            var orders = new TopicPartition("orders", 0);
            var described = admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders");
            var leader = List.of(described.partitions().get(0).leader().id());
            report("reassign", admin.alterPartitionReassignments(Map.of(orders, Optional.of(new NewPartitionReassignment(leader)))).all());
            report("delete", admin.deleteTopics(List.of("orders")).all());
            report("delete by ID", admin.deleteTopics(TopicCollection.ofTopicIds(List.of(described.topicId()))).all());
            report("delete records", admin.deleteRecords(Map.of(orders, RecordsToDelete.beforeOffset(1))).all());
            report("elect", admin.electLeaders(ElectionType.UNCLEAN, Set.of(new TopicPartition("offline", 0))).all());
        }
    }
}
