"""Runs aiokafka's producers. changes_host_test.go describes the commands."""

import asyncio
import sys
import uuid
from collections import defaultdict

from aiokafka import AIOKafkaProducer


class Client:
    in_transaction = False

    async def producer(self, bootstrap, kind):
        self.transactional = kind == "transactional"
        self.client = AIOKafkaProducer(
            bootstrap_servers=bootstrap,
            metadata_max_age_ms=1000,
            acks="all",
            enable_idempotence=kind != "plain",
            transactional_id=str(uuid.uuid4()) if self.transactional else None,
            transaction_timeout_ms=300_000,
        )
        await self.client.start()

    async def send(self, topic, partition, *values):
        if self.transactional and not self.in_transaction:
            await self.client.begin_transaction()
            self.in_transaction = True
        await asyncio.gather(*[await self.client.send(topic, value.encode(), partition=int(partition)) for value in values])

    async def commit(self):
        await self.client.commit_transaction()
        self.in_transaction = False

    async def abort(self):
        await self.client.abort_transaction()
        self.in_transaction = False

    async def close(self):
        await self.client.stop()


clients = defaultdict(Client)


async def execute(name, command, *args):
    try:
        await getattr(clients[name], command)(*args)
        print(name, "ok", flush=True)
    except Exception as error:
        print(name, "failed", repr(error), flush=True)


async def main():
    async with asyncio.TaskGroup() as tasks:
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.create_task(execute(*line.split()))


asyncio.run(main())
