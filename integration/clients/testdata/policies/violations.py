"""Sends the requests of policies_test.go, and prints "NAME: ok" or "NAME: CODE: MESSAGE" for each."""

import sys
import warnings

from confluent_kafka import ElectionType, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic

admin = AdminClient({"bootstrap.servers": sys.argv[1]})


def show(name, error):
    print(f"{name}: {error.name()}: {error.str()}" if error else f"{name}: ok")


def report(name, futures):
    for future in futures.values():
        try:
            future.result()
            show(name, None)
        except KafkaException as e:
            show(name, e.args[0])


def alter(kind, name, key, value):
    entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
    return admin.incremental_alter_configs([ConfigResource(kind, name, incremental_configs=[entry])])


created = admin.create_topics([
    NewTopic("few", 1, 1),
    NewTopic("many", 5, 2),
    NewTopic("Upper", 1, 2),
    NewTopic("short", 1, 2, config={"retention.ms": "1000"}),
    NewTopic("librdkafka", 1, 2),
])
for topic, future in created.items():
    report("create " + topic, {topic: future})
report("validate", admin.create_topics([NewTopic("few", 1, 1)], validate_only=True))
report("grow", admin.create_partitions([NewPartitions("orders", 5)]))
report("alter", alter("topic", "orders", "retention.ms", "-1"))
with warnings.catch_warnings(action="ignore"):  # AlterConfigs is deprecated
    report("replace", admin.alter_configs([ConfigResource("topic", "orders", set_config={"retention.ms": "-1"})]))
report("delete", admin.delete_topics(["orders"]))
report("delete records", admin.delete_records([TopicPartition("orders", 0, 1)]))
for error in admin.elect_leaders(ElectionType.UNCLEAN, [TopicPartition("offline", 0)]).result().values():
    show("elect", error.args[0] if isinstance(error, KafkaException) else error)
