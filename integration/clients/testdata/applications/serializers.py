"""Writes records with Confluent's serializers, or checks copies of them with its deserializers.

Usage: serializers.py write|read SERVERS REGISTRY
"""
import datetime as dt, decimal, json, sys, uuid

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

action, servers, url = sys.argv[1:]
registry = SchemaRegistryClient({"url": url})

at = dt.datetime(2026, 1, 31, 12, 0, 0, 868000, tzinfo=dt.timezone.utc)
logical = lambda kind, name, **more: {"type": kind, "logicalType": name, **more}
FIELDS = {
    "amount": (logical("bytes", "decimal", precision=9, scale=2), decimal.Decimal("-19.99")),
    "at": (logical("long", "timestamp-millis"), at),
    "day": (logical("int", "date"), at.date()),
    "time": (logical("long", "time-micros"), at.time()),
    "local": (logical("long", "local-timestamp-micros"), at.replace(tzinfo=None)),
    "id": (logical("string", "uuid"), uuid.UUID(int=1)),
    "größe": (["null", "string"], "XL"),
}
AVRO = json.dumps({"type": "record", "name": "Payment", "namespace": "shop", "fields": [{"name": n, "type": t} for n, (t, _) in FIELDS.items()]})
JSON = '{"$schema": "http://json-schema.org/draft-07/schema#", "title": "Order", "type": "object"}'

file = descriptor_pb2.FileDescriptorProto(name="shop.proto", package="shop", syntax="proto3")
file.message_type.add(name="Order")
refund = file.message_type.add(name="Refund")
refund.field.add(name="order_id", number=1, type=9, label=1)
refund.field.add(name="cents", number=2, type=3, label=1)
Refund = message_factory.GetMessageClass(descriptor_pool.Default().AddSerializedFile(file.SerializeToString()).message_types_by_name["Refund"])

TOPICS = {
    "avro": (AvroSerializer(registry, AVRO), AvroDeserializer(registry), {n: v for n, (_, v) in FIELDS.items()}),
    "protobuf": (ProtobufSerializer(Refund, registry), ProtobufDeserializer(Refund), Refund(order_id="a", cents=250)),
    "json": (JSONSerializer(JSON, registry), JSONDeserializer(JSON), {"id": 1}),
}

for topic, (serialize, deserialize, value) in TOPICS.items():
    context = SerializationContext(topic, MessageField.VALUE)
    if action == "write":
        key = AvroSerializer(registry, '"string"')("4711", SerializationContext(topic, MessageField.KEY)) if topic == "avro" else b"4711"
        producer = Producer({"bootstrap.servers": servers})
        producer.produce(topic, serialize(value, context), key)
        producer.flush()
        continue
    consumer = Consumer({"bootstrap.servers": servers, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, 0)])
    original, *copies = [consumer.poll() for _ in range(3)]
    consumer.close()
    for copy in copies:
        assert copy.key() == original.key(), (topic, copy.key())
        assert deserialize(copy.value(), context) == value, (topic, copy.value())
        assert topic == "json" or copy.value() == original.value(), (topic, copy.value())
