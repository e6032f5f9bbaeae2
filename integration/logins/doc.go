// Package logins tests the SASL mechanisms of the real binary: with Java, librdkafka (kcat and
// confluent-kafka-python), franz-go, sarama and kafkajs, between nodes, with klamm's own
// commands, and with Kafka's tools for SCRAM users and delegation tokens.
//
// Each test starts its own OAuth provider and MIT Kerberos KDC on the loopback interface. Only
// alice and the nodes are authorized, so a request that succeeds also shows the principal.
//
// The tests carry the build tag integration. Start reading at site_test.go.
package logins
