"""Runs librdkafka's producers and consumers. changes_host_test.go describes the commands."""

import queue
import sys
import threading
import uuid

from confluent_kafka import Consumer, KafkaException, Producer

lock = threading.Lock()
settings = dict(arg.split("=", 1) for arg in sys.argv[1:]) or {"topic.metadata.refresh.interval.ms": 1000}


class Client:
    def __init__(self, name):
        self.name, self.commands = name, queue.Queue()
        self.consumer, self.in_transaction, self.closed = None, False, False
        threading.Thread(target=self.run, daemon=True).start()

    def say(self, event, detail=""):
        with lock:
            print(self.name, event, str(detail).replace("\n", " "), flush=True)

    def run(self):
        while not self.closed:
            if self.consumer is not None and self.commands.empty():
                self.poll()
                continue
            command, *args = self.commands.get()
            try:
                getattr(self, command)(*args)
                self.say("ok")
            except Exception as error:
                self.say("failed", repr(error))

    def poll(self):
        message = self.consumer.poll(0.2)
        if message is None:
            return
        if not message.error():
            self.say("read", message.value().decode())
        elif message.error().fatal():
            self.say("died", message.error())

    def producer(self, bootstrap, kind):
        config = {
            "bootstrap.servers": bootstrap,
            **settings,
            "enable.idempotence": kind != "plain",
        }
        self.transactional = kind == "transactional"
        if self.transactional:
            config |= {"transactional.id": str(uuid.uuid4()), "transaction.timeout.ms": 300_000}
        else:
            # Several batches in flight can abort a transaction at a leader change, on Kafka too.
            config["batch.num.messages"] = 1
        self.client = Producer(config)
        if self.transactional:
            self.client.init_transactions()

    def send(self, topic, partition, *values):
        if self.transactional and not self.in_transaction:
            self.client.begin_transaction()
            self.in_transaction = True
        errors = []
        for value in values:
            self.client.produce(topic, value.encode(), partition=int(partition), on_delivery=lambda error, _: errors.append(error))
        self.client.flush()
        if any(errors):
            raise KafkaException(next(filter(None, errors)))

    def commit(self):
        self.client.commit_transaction()
        self.in_transaction = False

    def abort(self):
        self.client.abort_transaction()
        self.in_transaction = False

    def member(self, bootstrap, kind, topic):
        self.consumer = Consumer({
            "bootstrap.servers": bootstrap,
            **settings,
            "group.id": topic,
            "group.protocol": kind,
            "auto.offset.reset": "earliest",
        })
        self.subscribe(topic)

    def subscribe(self, *topics):
        self.consumer.subscribe(list(topics))

    def close(self):
        self.closed, self.client = True, None
        if self.consumer is not None:
            self.consumer.close()


clients = {}
for line in sys.stdin:
    name, *words = line.split()
    if name not in clients:
        clients[name] = Client(name)
    clients[name].commands.put(words)
