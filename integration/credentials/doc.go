// Package credentials compares which stores, chains and key sets klamm and Kafka accept.
//
// testdata/corpus holds credentials from keytool, OpenSSL and Bouncy Castle, and the verdicts of
// Kafka's own classes on Java 17. A quick test compares klamm with them. A soak test runs the JVM,
// also on newly generated credentials. To add a case, edit a generator in testdata, and run
//
//	KLAMM_SOAK=1 go test -tags integration ./integration/credentials -run TestKafkaJudges -rewrite
package credentials
