// Package security tests TLS, SASL, ACLs and quotas on running nodes.
//
// Files without a prefix test secured clusters: failover, rotation of certificates and passwords,
// bad credentials, changes at run time, and the commands. The other files test:
//
//   - logins: each SASL mechanism with real clients, between nodes and with the tools. Each test
//     starts its own OAuth provider and Kerberos KDC on the loopback interface. Only alice and the
//     nodes are authorized, so a request that succeeds also proves the principal.
//   - authorization: ACLs, delegation tokens and the audit log. TestMatrix sends every API in every
//     version as users with different ACLs, and compares the responses with those of Kafka 4.4.0.
//     It fails for an API without a case in cases().
//   - corpus: which key stores, certificate chains and key sets klamm and Kafka accept.
//     testdata/credentials has credentials from keytool, OpenSSL and Bouncy Castle, their
//     generators, and the verdicts of Kafka's classes on Java 17.
//   - secrets: no password or SCRAM key reaches a log, error, metric, command output or
//     world-readable file, and a client's text can neither forge a line nor control a terminal.
//   - quotas: real clients, clients that ignore throttle_time_ms, and kafka-configs.
//   - production: brokers that are not super users, and secured controller listeners.
//
// To record Kafka's responses and its verdicts again:
//
//	KLAMM_NODE=kafka go test -tags integration ./integration/security -run 'TestMatrix|TestRecorded' -record
//	KLAMM_SOAK=1 go test -tags integration ./integration/security -run TestKafkaJudges -rewrite
package security
