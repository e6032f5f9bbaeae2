"""For each job on standard input, produces the topic's name to it and prints its first value."""

import json
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

for job in json.load(sys.stdin):
    topic, settings = job["topic"], job["settings"]
    producer = Producer(settings)
    producer.produce(topic, topic, partition=0)
    if producer.flush(60):
        sys.exit(f"{topic}: the record was not delivered")
    consumer = Consumer({**settings, "group.id": topic, "enable.auto.commit": False, "fetch.wait.max.ms": 20})
    consumer.assign([TopicPartition(topic, 0, 0)])
    message = consumer.poll(60)
    if message is None or message.error():
        sys.exit(f"{topic}: {message.error() if message is not None else 'no record'}")
    print(message.value().decode())
    consumer.close()
