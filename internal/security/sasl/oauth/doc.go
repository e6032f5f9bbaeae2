// Package oauth implements SASL OAUTHBEARER (RFC 7628, KIP-255, KIP-768, KIP-1139).
//
// A listener validates signed tokens against a JSON Web Key Set (signed.go, keys.go, jwk.go) or,
// as Kafka does by default, accepts unsigned ones (unsecured.go). A client gets its token from a
// token endpoint (grant.go, assertion.go), reads it from a file, or makes an unsigned one.
//
// Server.Run alone fetches the key set. A login with an unknown key id wakes it and waits.
//
// Differences from Kafka:
//   - A node starts while its key or token endpoint is unreachable, and keeps trying.
//   - A token with a new key is accepted at the first attempt.
//   - Without an allow list in KAFKA_OPTS, the addresses of the static configuration are allowed.
//   - Proxies and redirects are not supported, and tokens signed with a shared secret are refused.
//
// Start reading at server.go and client.go.
package oauth
