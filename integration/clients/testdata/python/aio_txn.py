"""Transactions with aiokafka. transactions_test.go lists the commands."""

import asyncio
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition


class Commands:
    def __init__(self, bootstrap):
        self.bootstrap = bootstrap
        self.producers = {}

    async def producer(self, name, transactional_id):
        self.producers[name] = AIOKafkaProducer(bootstrap_servers=self.bootstrap, transactional_id=transactional_id)
        await self.producers[name].start()

    async def begin(self, name):
        await self.producers[name].begin_transaction()

    async def commit(self, name):
        await self.producers[name].commit_transaction()

    async def abort(self, name):
        await self.producers[name].abort_transaction()

    async def send(self, name, topic, partition, value):
        await self.producers[name].send_and_wait(topic, value.encode(), partition=int(partition))

    async def subscribe(self, group, topic):
        self.group, self.topic = group, topic
        self.consumer = AIOKafkaConsumer(
            topic,
            bootstrap_servers=self.bootstrap,
            group_id=group,
            isolation_level="read_committed",
            auto_offset_reset="earliest",
            enable_auto_commit=False,
        )
        await self.consumer.start()

    async def poll(self, count):
        return [(await self.consumer.getone()).value.decode() for _ in range(int(count))]

    async def offset(self, name, offset):
        await self.producers[name].send_offsets_to_transaction({TopicPartition(self.topic, 0): int(offset)}, self.group)


async def main():
    commands = Commands(sys.argv[1])
    while line := await asyncio.to_thread(sys.stdin.readline):
        command, *args = line.split()
        try:
            print("ok", *await getattr(commands, command)(*args) or [], flush=True)
        except Exception as error:
            print("error", repr(error), flush=True)


asyncio.run(main())
