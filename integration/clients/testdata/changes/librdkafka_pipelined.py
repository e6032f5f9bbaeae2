"""An idempotent producer that sends each line "TOPIC VALUE" without waiting for earlier ones.

At the end of its input, it fails unless every record was acknowledged.
"""

import sys

from confluent_kafka import Producer

results = []
producer = Producer({"bootstrap.servers": sys.argv[1], "enable.idempotence": True})
for line in sys.stdin:
    topic, value = line.split()
    producer.produce(topic, value.encode(), on_delivery=lambda error, _: results.append(error))
pending = producer.flush(60)
if pending or any(results):
    sys.exit(f"{pending} records are pending, and the results of the others are {results}")
