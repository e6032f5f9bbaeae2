// For each job on standard input, produces the topic's name to it and prints its first value.
'use strict'

const { readFileSync } = require('fs')
const { Kafka, Partitioners, logLevel } = require('kafkajs')

// Standard output is for records.
const logCreator = () => ({ log }) => console.error(JSON.stringify(log))

async function roundTrip({ topic, settings }) {
  if (settings.sasl) settings.sasl.oauthBearerProvider = async () => ({ value: settings.sasl.token })
  const kafka = new Kafka({ ...settings, connectionTimeout: 30000, logLevel: logLevel.WARN, logCreator })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  await producer.send({ topic, messages: [{ value: topic }] })
  await producer.disconnect()

  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 20 })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  const value = await new Promise((resolve, reject) => {
    consumer.run({ eachMessage: async ({ message }) => resolve(message.value.toString()) }).catch(reject)
  })
  await consumer.disconnect()
  return value
}

// A failure ends the process as an unhandled rejection.
Promise.all(JSON.parse(readFileSync(0, 'utf8')).map(roundTrip)).then((values) => console.log(values.join('\n')))
