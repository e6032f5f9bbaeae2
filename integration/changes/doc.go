// Package changes checks what real clients deliver while something changes under them: a topic
// gains partitions, is deleted and created again, is emptied or is moved, or a subscription, a
// config or the coordinators change. The expectations also hold with KLAMM_NODE=kafka.
//
// TestClientsAcrossChanges runs every change with plain, idempotent and transactional producers
// of six libraries, and with members of classic, consumer, share and streams groups. Its subtests
// are named CHANGE/LIBRARY-KIND. clientFaults lists the combinations that fail on Kafka too.
//
// TestLibrdkafkaHangsInRollingRestarts and TestJavaConsumersSkipRecordsOfARecreatedTopic measure
// faults of clients that docs/client-faults.md describes. All three run only with KLAMM_SOAK=1.
//
// Start reading at changes_test.go, then producers_test.go and members_test.go.
package changes
