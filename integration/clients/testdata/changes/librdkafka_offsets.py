"""librdkafka_offsets.py BOOTSTRAP TOPIC NAME...

Runs a transactional producer for each name, which commits records and an offset of the group of that name twice a second.
It prints "NAME committed" after each transaction, and "NAME failed TEXT" after each error.
"""

import itertools
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, topic, *names = sys.argv[1:]
lock = threading.Lock()


def say(*words):
    with lock:
        print(*words, flush=True)


def run(name, delay):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": name})
    group = consumer.consumer_group_metadata()
    consumer.close()
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "producer-" + name})
    producer.init_transactions()
    time.sleep(delay)
    for offset in itertools.count():
        try:
            producer.begin_transaction()
            for partition in range(3):
                producer.produce(topic, "x", partition=partition)
            producer.flush()
            producer.send_offsets_to_transaction([TopicPartition(topic, 0, offset)], group, 30)
            producer.commit_transaction(30)
            say(name, "committed")
        except KafkaException as error:
            say(name, "failed", repr(error))
            producer.abort_transaction(30)
        time.sleep(0.5)


for i, name in enumerate(names):
    threading.Thread(target=run, args=(name, 0.5 * i / len(names)), daemon=True).start()
sys.stdin.read()
os._exit(0)  # a hung producer cannot be closed
