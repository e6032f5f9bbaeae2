import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;

/** Clients STATE_DIR [KEY=VALUE...] runs Kafka's producers, consumers and Streams. changes_host_test.go describes the commands. */
public class Clients extends Thread {
    private static final Duration POLL = Duration.ofMillis(200);
    private static Path stateDir;
    private static List<String> settings = List.of("metadata.max.age.ms=1000", "enable.metrics.push=false");

    private final BlockingQueue<List<String>> commands = new LinkedBlockingQueue<>();
    private KafkaProducer<String, String> producer;
    private KafkaConsumer<String, String> consumer;
    private KafkaShareConsumer<String, String> shareConsumer;
    private KafkaStreams streams;
    private boolean transactional, inTransaction, polling, closed;

    Clients(String name) {
        super(name);
        setDaemon(true);
    }

    private void say(String event, Object detail) {
        String text = detail instanceof Throwable e && e.getCause() != null ? e + ": " + e.getCause() : detail.toString();
        System.out.println(getName() + " " + event + " " + text.replace('\n', ' '));
    }

    @Override
    public void run() {
        while (!closed) {
            if (polling && commands.isEmpty()) {
                poll();
                continue;
            }
            try {
                List<String> words = commands.take();
                execute(words.get(1), words.subList(2, words.size()));
                say("ok", "");
            } catch (Exception e) {
                say("failed", e);
            }
        }
    }

    private void poll() {
        try {
            for (var r : consumer != null ? consumer.poll(POLL) : shareConsumer.poll(POLL)) say("read", r.value());
        } catch (RuntimeException e) {
            polling = false;
            say("died", e);
        }
    }

    private void execute(String command, List<String> args) throws Exception {
        switch (command) {
            case "producer" -> createProducer(config(args.get(0)), args.get(1));
            case "member" -> join(config(args.get(0)), args.get(1), args.get(2));
            case "send" -> send(args.get(0), Integer.parseInt(args.get(1)), args.subList(2, args.size()));
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            case "subscribe" -> subscribe(args);
            default -> close();
        }
        inTransaction &= command.equals("send");
    }

    private static Map<String, Object> config(String bootstrap) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
        for (String setting : settings) {
            String[] pair = setting.split("=", 2);
            config.put(pair[0], pair[1]);
        }
        return config;
    }

    private void createProducer(Map<String, Object> config, String kind) {
        transactional = kind.equals("transactional");
        config.put("enable.idempotence", !kind.equals("plain"));
        config.put("batch.size", 0); // a batch for each record
        if (transactional) config.putAll(Map.of("transactional.id", UUID.randomUUID().toString(), "transaction.timeout.ms", 300_000));
        producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        if (transactional) producer.initTransactions();
    }

    private void send(String topic, int partition, List<String> values) throws Exception {
        if (transactional && !inTransaction) producer.beginTransaction();
        inTransaction = true;
        List<Future<?>> results = new ArrayList<>();
        for (String value : values) results.add(producer.send(new ProducerRecord<>(topic, partition, null, value)));
        for (Future<?> result : results) result.get();
    }

    private void join(Map<String, Object> config, String type, String topic) {
        if (!type.equals("share")) config.putAll(Map.of("group.protocol", type, "auto.offset.reset", "earliest"));
        if (type.equals("streams")) {
            startStreams(config, topic);
            return;
        }
        config.put("group.id", topic);
        if (type.equals("share")) shareConsumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        else consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        subscribe(List.of(topic));
        polling = true;
    }

    private void startStreams(Map<String, Object> config, String topic) {
        config.putAll(Map.of("application.id", topic, "state.dir", stateDir.resolve(getName()).toString()));
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(topic, Consumed.with(Serdes.String(), Serdes.String())).foreach((key, value) -> say("read", value));
        streams = new KafkaStreams(builder.build(), new StreamsConfig(config));
        streams.setUncaughtExceptionHandler(e -> {
            say("died", e);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
    }

    private void subscribe(List<String> topics) {
        if (consumer != null) consumer.subscribe(topics);
        else shareConsumer.subscribe(topics);
    }

    private void close() {
        closed = true;
        if (producer != null) producer.close(Duration.ZERO);
        if (consumer != null) consumer.close();
        if (streams != null) streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
        if (shareConsumer != null) {
            shareConsumer.commitSync();
            shareConsumer.close();
        }
    }

    public static void main(String[] args) throws Exception {
        stateDir = Path.of(args[0]);
        if (args.length > 1) settings = List.of(args).subList(1, args.length);
        Map<String, Clients> clients = new HashMap<>();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            List<String> words = List.of(line.split(" "));
            Clients client = clients.computeIfAbsent(words.get(0), Clients::new);
            client.commands.add(words);
            if (client.getState() == State.NEW) client.start();
        }
    }
}
