"""Transactions with confluent-kafka-python. transactions_test.go lists the commands."""

import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


class Commands:
    def __init__(self, bootstrap):
        self.config = {"bootstrap.servers": bootstrap}
        self.producers = {}

    def producer(self, name, transactional_id):
        self.producers[name] = Producer({**self.config, "transactional.id": transactional_id})
        self.producers[name].init_transactions()

    def begin(self, name):
        self.producers[name].begin_transaction()

    def commit(self, name):
        self.producers[name].commit_transaction()

    def abort(self, name):
        self.producers[name].abort_transaction()

    def send(self, name, topic, partition, value):
        errors = []
        self.producers[name].produce(topic, value.encode(), partition=int(partition), on_delivery=lambda error, _: errors.append(error))
        self.producers[name].flush()
        if errors != [None]:
            raise KafkaException(*errors)

    def subscribe(self, group, topic):
        self.topic = topic
        self.consumer = Consumer({
            **self.config,
            "group.id": group,
            "isolation.level": "read_committed",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        })
        self.consumer.subscribe([topic])

    def poll(self, count):
        values = []
        while len(values) < int(count):
            message = self.consumer.poll()
            if message.error():
                raise KafkaException(message.error())
            values.append(message.value().decode())
        return values

    def offset(self, name, offset):
        self.producers[name].send_offsets_to_transaction([TopicPartition(self.topic, 0, int(offset))], self.consumer.consumer_group_metadata())


commands = Commands(sys.argv[1])
for line in sys.stdin:
    command, *args = line.split()
    try:
        print("ok", *getattr(commands, command)(*args) or [], flush=True)
    except Exception as error:
        print("error", repr(error), flush=True)
