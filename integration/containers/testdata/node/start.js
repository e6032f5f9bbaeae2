// Starts IMAGE several times with Testcontainers' Kafka module, and prints one line for each.
// With a key store, its password and a CA, the clients use the module's SASL listener.
const { readFileSync } = require("node:fs");
const { KafkaContainer } = require("@testcontainers/kafka");
const { Kafka, logLevel } = require("kafkajs");
const { GenericContainer, Wait } = require("testcontainers");

const [image, starts, keyStore, passphrase, ca] = process.argv.slice(2);
const securePort = 9096;

async function startEmpty() {
  const began = Date.now();
  const empty = await new GenericContainer(image)
    .withCommand(["sh", "-c", "echo ready; sleep 300"])
    .withWaitStrategy(Wait.forLogMessage("ready"))
    .start();
  const ms = Date.now() - began;
  await empty.stop();
  return ms;
}

async function startKafka() {
  const began = Date.now();
  const definition = new KafkaContainer(image);
  let security = {};
  if (keyStore) {
    const sasl = { mechanism: "SCRAM-SHA-512", user: { name: "app", password: "secret" } };
    definition.withSaslSslListener({ port: securePort, sasl, keystore: { content: readFileSync(keyStore), passphrase } });
    security = { ssl: { ca: readFileSync(ca) }, sasl: { mechanism: "scram-sha-512", username: "app", password: "secret" } };
  }
  const container = await definition.start();
  const broker = `${container.getHost()}:${container.getMappedPort(keyStore ? securePort : 9093)}`;
  const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING, ...security });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "greetings", messages: [{ value: "hello" }] });
  const RecordMs = Date.now() - began;
  await producer.disconnect();

  const consumer = kafka.consumer({ groupId: "readers", maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topic: "greetings", fromBeginning: true });
  const Consumed = await new Promise((resolve) => consumer.run({ eachMessage: async ({ message }) => resolve(message.value.toString()) }));
  await consumer.disconnect();
  await container.stop();
  return { RecordMs, Consumed };
}

async function main() {
  await startEmpty(); // the library's first container also connects to the engine
  for (let i = 0; i < Number(starts); i++) {
    console.log(JSON.stringify({ EmptyMs: await startEmpty(), ...(await startKafka()) }));
  }
}

main();
