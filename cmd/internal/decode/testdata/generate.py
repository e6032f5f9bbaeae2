"""Writes recorded.json: records from Confluent's serializers, and what their registry then holds.

Needs confluent-kafka[avro,protobuf,json,schemaregistry] and grpcio-tools.
"""
import base64, datetime, json, os, sys, tempfile

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
import grpc_tools
from grpc_tools import protoc

PROTOS = {
    "money.proto": 'syntax = "proto3"; package shop; message Money { int64 cents = 1; }',
    "order.proto": '''syntax = "proto3"; package shop; import "money.proto"; import "google/protobuf/timestamp.proto";
        message Order { string id = 1; Money price = 2; google.protobuf.Timestamp at = 3; int32 count = 4; }
        message Refund { message Reason { string text = 1; } }''',
}
work = tempfile.mkdtemp()
for name, text in PROTOS.items():
    open(os.path.join(work, name), "w").write(text)
protoc.main(["protoc", "-I" + work, "-I" + grpc_tools.__path__[0] + "/_proto", "--python_out=" + work, *PROTOS])
sys.path.insert(0, work)
import money_pb2, order_pb2

registry = SchemaRegistryClient.new_client({"url": "mock://"})
records = {}


def record(name, serializer, value):
    context = SerializationContext(name, MessageField.VALUE, [])
    data = serializer(value, context)
    binary = lambda b: {"base64": base64.b64encode(b).decode()}
    records[name] = {"value": binary(data), "headers": [{"key": k, "value": binary(v)} for k, v in context.headers]}


registry.register_schema("money", Schema(json.dumps({"type": "record", "name": "Money", "fields": [{"name": "cents", "type": "long"}]}), "AVRO"))
avro = Schema(json.dumps({"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "string"}, {"name": "price", "type": "Money"}, {"name": "note", "type": ["null", "string"]},
    {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
]}), "AVRO", [SchemaReference("Money", "money", 1)])
at = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.timezone.utc)
order = {"id": "a", "price": {"cents": 250}, "note": "gift", "at": at}
record("avro", AvroSerializer(registry, avro), order)
record("avro-header", AvroSerializer(registry, avro, conf={"schema.id.serializer": header_schema_id_serializer}), order)
record("json", JSONSerializer('{"title": "Order", "type": "object"}', registry), {"id": "a", "count": 2})
record("protobuf", ProtobufSerializer(order_pb2.Order, registry), order_pb2.Order(id="a", price=money_pb2.Money(cents=250), at=at))
reason = order_pb2.Refund.Reason
record("protobuf-nested", ProtobufSerializer(reason, registry), reason(text="late"))
record("protobuf-header", ProtobufSerializer(reason, registry, {"schema.id.serializer": header_schema_id_serializer}), reason(text="late"))

paths = {}
for subject in registry.get_subjects():
    found = registry.get_latest_version(subject)
    body = found.schema.to_dict()
    for path in f"/schemas/ids/{found.schema_id}", f"/schemas/guids/{found.guid}", f"/subjects/{subject}/versions/{found.version}":
        paths[path] = body
with open(os.path.join(os.path.dirname(__file__), "recorded.json"), "w") as out:
    lines = lambda entries: ",\n".join(f"{json.dumps(k)}: {json.dumps(v)}" for k, v in sorted(entries.items()))
    out.write('{"registry": {\n%s\n}, "records": {\n%s\n}}\n' % (lines(paths), lines(records)))
