"""An application with Avro keys and values, and with Protobuf that no registry knows.

Usage: shop.py write|read SERVERS REGISTRY

write produces some records, and read prints all records.
"""
import json, sys

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.duration_pb2 import Duration

action, servers, url = sys.argv[1:]
registry = SchemaRegistryClient({"url": url})
ORDER = json.dumps({"type": "record", "name": "Order", "fields": [
    {"name": "status", "type": {"type": "enum", "name": "Status", "symbols": ["NEW", "PAID"]}},
    {"name": "at", "type": {"type": "long", "connect.name": "io.debezium.time.Timestamp"}}]})


def write():
    producer = Producer({"bootstrap.servers": servers})
    for customer, status in ("c7", "NEW"), ("c7", "PAID"), ("c8", "PAID"):
        key = AvroSerializer(registry, '"string"')(customer, SerializationContext("customers", MessageField.KEY))
        value = AvroSerializer(registry, ORDER)({"status": status, "at": 1769860800868}, SerializationContext("customers", MessageField.VALUE))
        producer.produce("customers", value, key)
    producer.produce("waits", Duration(seconds=90).SerializeToString())
    producer.flush()


def records(topic, partitions):
    consumer = Consumer({"bootstrap.servers": servers, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True})
    for partition in range(partitions):
        consumer.assign([TopicPartition(topic, partition, -2)])
        while not (record := consumer.poll()).error():
            yield record
        assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
    consumer.close()


def read():
    deserialize = AvroDeserializer(registry)
    for record in records("customers", 6):
        key = deserialize(record.key(), SerializationContext("customers", MessageField.KEY))
        print(key, deserialize(record.value(), SerializationContext("customers", MessageField.VALUE)))
    for record in records("waits", 1):
        print("wait", Duration.FromString(record.value()).seconds)


write() if action == "write" else read()
