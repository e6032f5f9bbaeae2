// Transactions with kafkajs. transactions_test.go lists the commands.
'use strict'

const readline = require('node:readline')
const { setTimeout } = require('node:timers/promises')
const { Kafka, Partitioners, logLevel } = require('kafkajs')

// Standard output is for responses.
const logCreator = () => ({ log }) => console.error(JSON.stringify(log))
const kafka = new Kafka({ brokers: process.argv[2].split(','), logLevel: logLevel.WARN, logCreator })

const producers = {}
const transactions = {}
const consumed = []
let subscription

const commands = {
  async producer(name, transactionalId) {
    producers[name] = kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1, createPartitioner: Partitioners.DefaultPartitioner })
    await producers[name].connect()
  },
  async begin(name) {
    transactions[name] = await producers[name].transaction()
  },
  async commit(name) {
    await transactions[name].commit()
  },
  async abort(name) {
    await transactions[name].abort()
  },
  async send(name, topic, partition, value) {
    await transactions[name].send({ topic, messages: [{ partition: Number(partition), value }] })
  },
  async subscribe(groupId, topic) {
    subscription = { groupId, topic }
    const consumer = kafka.consumer({ groupId, readUncommitted: false, maxWaitTimeInMs: 200 })
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({ autoCommit: false, eachMessage: async ({ message }) => consumed.push(message.value.toString()) })
  },
  async poll(count) {
    while (consumed.length < Number(count)) await setTimeout(10)
    return consumed.splice(0, Number(count))
  },
  async offset(name, offset) {
    const topics = [{ topic: subscription.topic, partitions: [{ partition: 0, offset }] }]
    await transactions[name].sendOffsets({ consumerGroupId: subscription.groupId, topics })
  },
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...args] = line.split(' ')
    try {
      console.log('ok', ...((await commands[command](...args)) ?? []))
    } catch (error) {
      console.log('error', error.type ?? error.name, JSON.stringify(error.message))
    }
  }
  process.exit()
}

main()
