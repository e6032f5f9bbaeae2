import java.io.*;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Java's producers and consumers. driver.go describes the commands. */
public class Clients {
    static final int MAX_RECORDS = 1 << 23, VALUE_BYTES = 1024, DRAIN_SECONDS = 360;
    static final long[] delays = new long[MAX_RECORDS];

    // Each value begins with its number and the time at which it was due. JSON has them as digits.
    static final String JSON_HEAD = "{\"n\":\"%010d\",\"due\":\"%019d\",";
    static final int NUMBER_AT = 6, NUMBER_DIGITS = 10, DUE_AT = 25, DUE_DIGITS = 19;
    static final long ORIGIN = System.nanoTime();

    final String topic;
    final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
    final List<Thread> receivers = new ArrayList<>();
    final Semaphore arrivals = new Semaphore(0);
    final AtomicIntegerArray receipts = new AtomicIntegerArray(MAX_RECORDS); // a bit for each consumer
    byte[][] documents; // the values to choose from, or null for binary ones
    volatile boolean closed;
    volatile long stopAt;
    Thread sender;
    int sent, reported;

    Clients(String topic) {
        this.topic = topic;
        Arrays.fill(delays, -1);
    }

    /** Returns clients at their defaults, whose consumer has no group. */
    static Clients open(String bootstrap, String topic, int partitions, int producerCount) {
        var clients = new Clients(topic);
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
        for (int i = 0; i < producerCount; i++) clients.addProducer(config);
        var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var all = new ArrayList<TopicPartition>();
        for (int i = 0; i < partitions; i++) all.add(new TopicPartition(topic, i));
        consumer.assign(all);
        clients.startReceivers(List.of(consumer));
        return clients;
    }

    /** Returns clients at their defaults, whose consumer is in a group. */
    static Clients openGroup(String bootstrap, String topic, String group) {
        var clients = new Clients(topic);
        clients.addProducer(Map.of("bootstrap.servers", bootstrap));
        clients.startReceivers(List.of(clients.join(Map.of("bootstrap.servers", bootstrap, "group.id", group))));
        return clients;
    }

    static Clients openProduction(String file, String topic, int groups) throws IOException {
        var clients = new Clients(topic);
        clients.documents = documents();
        var properties = new Properties();
        try (var in = new FileReader(file)) {
            properties.load(in);
        }
        var config = new HashMap<String, Object>();
        properties.forEach((key, value) -> config.put((String) key, value));
        var producing = new HashMap<>(config);
        producing.put("compression.type", "lz4");
        clients.addProducer(producing);
        var consumers = new ArrayList<KafkaConsumer<byte[], byte[]>>();
        for (int i = 0; i < groups; i++) {
            config.put("group.id", topic + "-" + i);
            consumers.add(clients.join(config));
        }
        clients.startReceivers(consumers);
        return clients;
    }

    /** Returns orders with random items, which compress about as well as real JSON. */
    static byte[][] documents() {
        var random = new Random(1);
        var documents = new byte[4096][];
        for (int i = 0; i < documents.length; i++) {
            var text = new StringBuilder(JSON_HEAD.formatted(0, 0)).append("\"items\":[{}");
            while (text.length() < VALUE_BYTES - 150) {
                text.append(",{\"product\":\"%s\",\"quantity\":%d,\"cents\":%d,\"warehouse\":\"region-%d\"}".formatted(
                    new UUID(random.nextLong(), random.nextLong()), random.nextInt(20), random.nextInt(100_000), random.nextInt(12)));
            }
            text.append("]}");
            documents[i] = (text + " ".repeat(VALUE_BYTES - text.length())).getBytes(StandardCharsets.US_ASCII);
        }
        return documents;
    }

    KafkaConsumer<byte[], byte[]> join(Map<String, Object> config) {
        var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(topic));
        while (consumer.assignment().isEmpty()) consumer.poll(Duration.ofMillis(10));
        return consumer;
    }

    void addProducer(Map<String, Object> config) {
        var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        producer.partitionsFor(topic);
        producers.add(producer);
    }

    void startReceivers(List<KafkaConsumer<byte[], byte[]>> consumers) {
        int all = (1 << consumers.size()) - 1;
        for (var consumer : consumers) {
            consumer.endOffsets(consumer.assignment()).forEach(consumer::seek);
            int own = 1 << receivers.size();
            receivers.add(new Thread(() -> receive(consumer, own, all)));
        }
        receivers.forEach(Thread::start);
    }

    void receive(KafkaConsumer<byte[], byte[]> consumer, int own, int all) {
        while (!closed) {
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                byte[] value = record.value();
                int number = documents == null ? ByteBuffer.wrap(value).getInt() : (int) digits(value, NUMBER_AT, NUMBER_DIGITS);
                long due = documents == null ? ByteBuffer.wrap(value).getLong(4) : ORIGIN + digits(value, DUE_AT, DUE_DIGITS);
                int before = receipts.getAndAdd(number, own);
                if ((before & own) != 0 || value.length != VALUE_BYTES) {
                    throw new IllegalStateException("record " + number + " is repeated or has the wrong size");
                }
                if (before + own == all) {
                    delays[number] = System.nanoTime() - due;
                    arrivals.release();
                }
            }
        }
        consumer.close();
    }

    byte[] value(int number, long due) {
        if (documents == null) return ByteBuffer.allocate(VALUE_BYTES).putInt(number).putLong(due).array();
        byte[] value = documents[number % documents.length].clone();
        putDigits(value, NUMBER_AT, NUMBER_DIGITS, number);
        putDigits(value, DUE_AT, DUE_DIGITS, due - ORIGIN);
        return value;
    }

    static void putDigits(byte[] text, int at, int count, long n) {
        for (int i = at + count - 1; i >= at; i--, n /= 10) text[i] = (byte) ('0' + n % 10);
    }

    static long digits(byte[] text, int at, int count) {
        long n = 0;
        for (int i = at; i < at + count; i++) n = n * 10 + text[i] - '0';
        return n;
    }

    void send(int rate) {
        long began = System.nanoTime();
        for (long i = 0; sent < MAX_RECORDS; i++, sent++) {
            long due = rate == 0 ? System.nanoTime() : began + i * 1_000_000_000 / rate;
            for (long wait; (wait = due - System.nanoTime()) > 0; ) LockSupport.parkNanos(wait);
            if (due > stopAt) return;
            byte[] key = new byte[8], value = value(sent, due);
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
        for (var receiver : receivers) receiver.join();
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    public static void main(String[] args) throws InterruptedException, IOException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var out = new PrintWriter(System.out, true);
        System.setOut(System.err); // Logs must not mix with the responses.
        Clients clients = null;
        for (var in = new Scanner(System.in); in.hasNext(); out.println()) {
            String command = in.next();
            switch (command) {
                case "open" -> clients = open(in.next(), in.next(), in.nextInt(), in.nextInt());
                case "open-group" -> clients = openGroup(in.next(), in.next(), in.next());
                case "open-production" -> clients = openProduction(in.next(), in.next(), in.nextInt());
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
