// Package applications runs Kafka Streams, Kafka Connect, MirrorMaker 2 and Flink with
// exactly-once processing on three nodes, while brokers and the applications are killed.
// It also runs Apicurio Registry, a schema registry that stores its state in a topic.
// The tests carry the build tag integration. All but the short Streams test are soak tests.
//
// A test feeds numbered records to an application, and follows the output topic with a
// read_committed consumer. Each kill comes after a random delay, at a moment when the
// output has an open transaction. The application must then catch up without failing. At
// the end, the output must hold each number exactly once, with the right counts or in the
// right order, both for the consumer that followed it and for a new one. At least one kill
// of the application must have left aborted records behind.
//
// -seed repeats the order of the faults, their targets and their delays, but not the
// timing of the processes. -artifacts keeps all logs. The POMs in testdata pin the
// applications' versions, and Maven fetches the jars when a test first needs them.
//
// Start reading at streams_test.go, then faults_test.go.
package applications
