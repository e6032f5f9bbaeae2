// Runs kafkajs's producers. changes_host_test.go describes the commands.
'use strict'

const { randomUUID } = require('node:crypto')
const readline = require('node:readline')
const { Kafka, Partitioners, logLevel } = require('kafkajs')

// Standard output is for replies.
const logCreator = () => ({ log }) => console.error(JSON.stringify(log))

class Client {
  async producer(bootstrap, kind) {
    const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.WARN, logCreator, connectionTimeout: 30000, retry: { retries: 8 } })
    this.transactional = kind === 'transactional'
    this.client = kafka.producer({
      idempotent: kind !== 'plain',
      transactionalId: this.transactional ? randomUUID() : undefined,
      transactionTimeout: 300000,
      metadataMaxAge: 1000,
      createPartitioner: Partitioners.DefaultPartitioner,
    })
    await this.client.connect()
  }

  async send(topic, partition, ...values) {
    if (this.transactional) this.transaction ??= await this.client.transaction()
    const messages = values.map((value) => ({ partition: Number(partition), value }))
    const results = await (this.transaction ?? this.client).send({ topic, messages })
    // kafkajs drops the records for a partition that its metadata lacks, without an error.
    if (results.length === 0) throw new Error('nothing was sent')
  }

  async commit() {
    await this.transaction.commit()
    this.transaction = undefined
  }

  async abort() {
    await this.transaction?.abort()
    this.transaction = undefined
  }

  async close() {
    await this.client.disconnect()
  }
}

const clients = {}
readline.createInterface({ input: process.stdin }).on('line', (line) => {
  const [name, command, ...args] = line.split(' ')
  clients[name] ??= new Client()
  clients[name][command](...args).then(
    () => console.log(name, 'ok'),
    (error) => console.log(name, 'failed', error.type ?? error.name, JSON.stringify(error.message)),
  )
})
