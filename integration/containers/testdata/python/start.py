"""Starts IMAGE several times with Testcontainers' Kafka module, and prints one line for each."""

import json
import sys
import time

from confluent_kafka import Consumer, Producer
from testcontainers.community.kafka import KafkaContainer
from testcontainers.core.container import DockerContainer
from testcontainers.core.wait_strategies import LogMessageWaitStrategy

image, starts = sys.argv[1], int(sys.argv[2])


def ms_since(began):
    return round((time.monotonic() - began) * 1000)


def start_empty():
    began = time.monotonic()
    with DockerContainer(image).with_command("sh -c 'echo ready; sleep 300'").waiting_for(LogMessageWaitStrategy("ready")):
        return ms_since(began)


def start_kafka():
    began = time.monotonic()
    with KafkaContainer(image).with_kraft() as kafka:
        servers = {"bootstrap.servers": kafka.get_bootstrap_server()}
        producer, errors = Producer(servers), []
        producer.produce("greetings", "hello", on_delivery=lambda error, _: errors.append(error))
        producer.flush(60)
        record_ms = ms_since(began)
        assert errors == [None], errors

        consumer = Consumer(servers | {"group.id": "readers", "auto.offset.reset": "earliest"})
        consumer.subscribe(["greetings"])
        consumed = consumer.poll(60).value().decode()
        consumer.commit(asynchronous=False)
        consumer.close()
        return {"RecordMs": record_ms, "Consumed": consumed}


start_empty()  # the library's first container also connects to the engine
for _ in range(starts):
    print(json.dumps({"EmptyMs": start_empty()} | start_kafka()))
