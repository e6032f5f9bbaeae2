import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;

import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;

/** Runs a node and each client once, to load the classes for the launcher's archive. The argument is an empty directory. */
public class Training {
    public static void main(String[] args) throws Exception {
        String broker, controller;
        InetAddress loopback = InetAddress.getByName("127.0.0.1");
        try (var first = new ServerSocket(0, 1, loopback); var second = new ServerSocket(0, 1, loopback)) {
            broker = "127.0.0.1:" + first.getLocalPort();
            controller = "127.0.0.1:" + second.getLocalPort();
        }
        String file = Files.write(Path.of(args[0], "server.properties"), List.of(
            "process.roles=broker,controller",
            "node.id=1",
            "listeners=PLAINTEXT://" + broker + ",CONTROLLER://" + controller,
            "controller.listener.names=CONTROLLER",
            "controller.quorum.voters=1@" + controller,
            "log.dirs=" + Path.of(args[0], "data"),
            "offsets.topic.num.partitions=1",
            "offsets.topic.replication.factor=1",
            "group.initial.rebalance.delay.ms=0")).toString();
        StorageTool.execute(new String[] {"format", "-t", "a2xhbW0tdGVzdC1jbHVzdA", "-c", file}, System.out);
        var node = new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps(file)), Time.SYSTEM);
        node.startup();
        try {
            useClients(Map.of("bootstrap.servers", broker, "group.id", "g", "auto.offset.reset", "earliest"));
        } finally {
            node.shutdown();
        }
        System.exit(0);
    }

    private static void useClients(Map<String, Object> config) throws Exception {
        try (var admin = Admin.create(config);
             var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
             var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            admin.createTopics(List.of(new NewTopic("t", 1, (short) 1))).all().get();
            producer.send(new ProducerRecord<>("t", "value")).get();
            consumer.subscribe(List.of("t"));
            consumer.poll(Duration.ofMinutes(1));
        }
    }
}
