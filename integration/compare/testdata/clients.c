// librdkafka's producer and consumer at their defaults. driver.go describes the commands.
#include <err.h>
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { MAX_RECORDS = 1 << 23, VALUE_BYTES = 1024, DRAIN_SECONDS = 360, TIMEOUT_MS = 60000 };
static const int64_t SECOND = 1000000000;

struct stamp {
    int64_t number, due;
};

static int64_t delays[MAX_RECORDS];
static rd_kafka_t *producer, *consumer;
static rd_kafka_topic_t *produced, *consumed;
static rd_kafka_queue_t *queue;
static pthread_t sender, receiver;
static int partitions, rate, sent, reported;
static atomic_int closed, arrived;
static _Atomic int64_t stop_at;

static int64_t now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * SECOND + t.tv_nsec;
}

static void check(const char *action, rd_kafka_resp_err_t error) {
    if (error) errx(1, "%s: %s", action, rd_kafka_err2str(error));
}

static void delivered(rd_kafka_t *client, const rd_kafka_message_t *m, void *unused) { check("deliver", m->err); }

static rd_kafka_t *new_client(rd_kafka_type_t type, const char *bootstrap) {
    char error[512];
    rd_kafka_conf_t *config = rd_kafka_conf_new();
    if (rd_kafka_conf_set(config, "bootstrap.servers", bootstrap, error, sizeof error)) errx(1, "%s", error);
    if (type == RD_KAFKA_PRODUCER) rd_kafka_conf_set_dr_msg_cb(config, delivered);
    rd_kafka_t *client = rd_kafka_new(type, config, error, sizeof error);
    if (!client) errx(1, "%s", error);
    return client;
}

static void *receive_records(void *unused) {
    while (!closed) {
        rd_kafka_message_t *m = rd_kafka_consume_queue(queue, 100);
        if (!m) continue;
        check("consume", m->err);
        if (m->len != VALUE_BYTES) errx(1, "a record has %zu bytes", m->len);
        struct stamp s;
        memcpy(&s, m->payload, sizeof s);
        if (s.number < 0 || s.number >= MAX_RECORDS) errx(1, "a record has the number %" PRId64, s.number);
        if (delays[s.number] < 0) { // The default producer is not idempotent, so a retry can repeat a record.
            delays[s.number] = now() - s.due;
            arrived++;
        }
        rd_kafka_message_destroy(m);
    }
    return NULL;
}

static void *send_records(void *unused) {
    char value[VALUE_BYTES] = {0};
    for (int64_t i = 0, began = now(); sent < MAX_RECORDS; i++, sent++) {
        struct stamp s = {sent, rate ? began + i * SECOND / rate : now()};
        while (now() < s.due) clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &(struct timespec){s.due / SECOND, s.due % SECOND}, NULL);
        if (s.due > stop_at) break;
        memcpy(value, &s, sizeof s);
        int64_t key = random();
        while (rd_kafka_produce(produced, RD_KAFKA_PARTITION_UA, RD_KAFKA_MSG_F_COPY, value, sizeof value, &key, sizeof key, NULL)) {
            if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL) check("produce", rd_kafka_last_error());
            rd_kafka_poll(producer, 10);
        }
        rd_kafka_poll(producer, 0);
    }
    return NULL;
}

static void open_clients(void) {
    char bootstrap[1024], topic[256];
    int producers;
    if (scanf("%1023s %255s %d %d", bootstrap, topic, &partitions, &producers) != 4 || producers != 1)
        errx(1, "want open BOOTSTRAP TOPIC PARTITIONS 1");
    memset(delays, -1, sizeof delays);
    closed = arrived = sent = reported = 0;
    producer = new_client(RD_KAFKA_PRODUCER, bootstrap);
    produced = rd_kafka_topic_new(producer, topic, NULL);
    consumer = new_client(RD_KAFKA_CONSUMER, bootstrap);
    consumed = rd_kafka_topic_new(consumer, topic, NULL);
    queue = rd_kafka_queue_new(consumer);

    rd_kafka_topic_partition_list_t *ends = rd_kafka_topic_partition_list_new(partitions);
    for (int i = 0; i < partitions; i++) rd_kafka_topic_partition_list_add(ends, topic, i)->offset = RD_KAFKA_OFFSET_END;
    check("list offsets", rd_kafka_offsets_for_times(consumer, ends, TIMEOUT_MS));
    for (rd_kafka_topic_partition_t *p = ends->elems; p < ends->elems + partitions; p++) {
        check("list offsets", p->err);
        if (rd_kafka_consume_start_queue(consumed, p->partition, p->offset, queue)) check("consume", rd_kafka_last_error());
    }
    rd_kafka_topic_partition_list_destroy(ends);
    if (pthread_create(&receiver, NULL, receive_records, NULL)) errx(1, "cannot start the receiver");
}

static void start(void) {
    if (scanf("%d", &rate) != 1) errx(1, "want start RATE");
    stop_at = INT64_MAX;
    if (pthread_create(&sender, NULL, send_records, NULL)) errx(1, "cannot start the sender");
}

static void drain(void) {
    stop_at = now();
    pthread_join(sender, NULL);
    check("flush", rd_kafka_flush(producer, DRAIN_SECONDS * 1000));
    for (int64_t end = now() + DRAIN_SECONDS * SECOND; arrived < sent && now() < end;) usleep(1000);
}

static void report(void) {
    while (reported < sent) printf("%" PRId64 " ", delays[reported++]);
}

static void close_clients(void) {
    closed = 1;
    pthread_join(receiver, NULL);
    for (int i = 0; i < partitions; i++) rd_kafka_consume_stop(consumed, i);
    rd_kafka_queue_destroy(queue);
    rd_kafka_topic_destroy(consumed);
    rd_kafka_topic_destroy(produced);
    rd_kafka_destroy(consumer);
    rd_kafka_destroy(producer);
}

int main(void) {
    for (char command[16]; scanf("%15s", command) == 1; puts(""), fflush(stdout)) {
        if (!strcmp(command, "open")) open_clients();
        else if (!strcmp(command, "start")) start();
        else if (!strcmp(command, "drain")) drain();
        else if (!strcmp(command, "report")) report();
        else if (!strcmp(command, "close")) close_clients();
        else errx(1, "unknown command %s", command);
    }
}
