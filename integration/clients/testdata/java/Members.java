import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Runs members of groups with Kafka's consumers. members_test.go describes the commands and the output. */
public class Members {
    private static final Duration POLL = Duration.ofMillis(100);

    private static final class Member extends Thread implements ConsumerRebalanceListener {
        private final String command, subscription;
        private final Map<String, Object> settings = new HashMap<>();
        private volatile boolean leaving;

        Member(String[] words) {
            super(words[1]);
            command = words[0];
            subscription = words[2];
            for (int i = 3; i < words.length; i++) {
                String[] setting = words[i].split("=", 2);
                settings.put(setting[0], setting[1]);
            }
        }

        private void say(String event, Object detail) {
            System.out.println(getName() + " " + event + " " + detail.toString().replace('\n', ' '));
        }

        @Override
        public void run() {
            try {
                if (command.equals("share")) share();
                else consume();
                say("left", "");
            } catch (Throwable error) {
                say("error", error);
            }
        }

        private void consume() {
            try (KafkaConsumer<String, String> c = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                if (subscription.startsWith("^")) c.subscribe(new SubscriptionPattern(subscription), this);
                else c.subscribe(List.of(subscription), this);
                while (!leaving) {
                    for (ConsumerRecord<String, String> r : c.poll(POLL)) say("read", r.topic() + "/" + r.partition() + " " + r.value());
                }
            }
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            for (TopicPartition p : partitions) say("assigned", p.topic() + "/" + p.partition());
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            for (TopicPartition p : partitions) say("revoked", p.topic() + "/" + p.partition());
        }

        /** A value begins with what to do: accept, reject, release, or retry, which releases the first delivery. */
        private void share() {
            settings.put("share.acknowledgement.mode", "explicit");
            try (KafkaShareConsumer<String, String> c = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                c.subscribe(List.of(subscription));
                while (!leaving) {
                    ConsumerRecords<String, String> records = c.poll(POLL);
                    for (ConsumerRecord<String, String> r : records) {
                        short count = r.deliveryCount().get();
                        say("delivered", r.value() + " " + count);
                        c.acknowledge(r, switch (r.value().split("-")[0]) {
                            case "reject" -> AcknowledgeType.REJECT;
                            case "release" -> AcknowledgeType.RELEASE;
                            case "retry" -> count == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
                            default -> AcknowledgeType.ACCEPT;
                        });
                    }
                    if (!records.isEmpty()) c.commitSync().values().forEach(failure -> failure.ifPresent(e -> say("error", e)));
                }
            }
        }
    }

    public static void main(String[] args) throws Exception {
        Map<String, Member> members = new HashMap<>();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            if (words[0].equals("leave")) {
                members.get(words[1]).leaving = true;
            } else {
                members.put(words[1], new Member(words));
                members.get(words[1]).start();
            }
        }
    }
}
