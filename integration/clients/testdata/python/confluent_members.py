"""Runs members of groups with librdkafka's consumer. members_test.go describes the commands and the output."""

import sys
import threading

from confluent_kafka import Consumer

lock = threading.Lock()


def consume(name, subscription, settings, leaving):
    def say(*words):
        with lock:
            print(name, *(str(w).replace("\n", " ") for w in words), flush=True)

    def report(event):
        def callback(_, partitions):
            for p in partitions:
                say(event, f"{p.topic}/{p.partition}")
        return callback

    try:
        consumer = Consumer(dict(s.split("=", 1) for s in settings))
        consumer.subscribe([subscription], on_assign=report("assigned"), on_revoke=report("revoked"))
        while not leaving.is_set():
            message = consumer.poll(0.1)
            if message is None:
                continue
            if message.error():
                say("error", message.error())
            else:
                say("read", f"{message.topic()}/{message.partition()}", message.value().decode())
        consumer.close()
        say("left")
    except Exception as error:
        say("error", error)


members = {}
for line in sys.stdin:
    command, name, *rest = line.split()
    if command == "leave":
        members[name].set()
    else:
        members[name] = threading.Event()
        threading.Thread(target=consume, args=(name, rest[0], rest[1:], members[name])).start()
