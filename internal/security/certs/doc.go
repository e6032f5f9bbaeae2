// Package certs turns Kafka's ssl.* settings into TLS connections.
//
// A [Server] accepts the connections of one listener, and a [Client] opens
// connections to other nodes. Both read key stores and trust stores in the
// formats JKS, PKCS12 and PEM, which they recognize by content. The caller owns
// the sockets and the deadlines, resolves listener prefixes, and decides when to
// call Reload; the package starts no background work.
//
// Each handshake uses the stores that were current when it began. Reload swaps
// them atomically and never affects an open connection. Sessions are not
// resumed, so a CA that leaves the trust store is distrusted at once.
//
// Java's rules decide which stores and certificate chains are accepted. verify.go adapts
// crypto/x509 to those rules, and the tests compare the results with results that were recorded
// from Kafka's classes. An entry that cannot be used is skipped, and Findings reports it.
//
// integration/oracle/differences.md lists the differences from Kafka. Start reading at server.go.
package certs
