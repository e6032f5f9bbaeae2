// Package sasl implements Kafka's SASL mechanisms for listeners (NewServer) and for outgoing
// connections (NewClient). The framing, the connection's state and re-authentication belong
// to protocol/server and protocol/client.
//
// Both constructors find the JAAS modules as Kafka does, and map Kafka's own login modules and
// callback handlers to built-in behaviour. Any other class is an error. PLAIN and SCRAM are in
// this package; OAUTHBEARER and GSSAPI are in oauth and kerberos.
//
// Server.Run is the only background work: it refreshes OAuth signing keys. Clients renew
// their tokens and tickets when a connection needs them. Everything is safe for concurrent
// use, except that an exchange belongs to one connection.
//
// Differences from Kafka:
//   - SCRAM answers an unknown user with a decoy salt and fails at the proof, so that a client
//     cannot tell which users exist.
//   - SCRAM accepts the repeated nonce of librdkafka before 2.6.1, and needs no JAAS entry on
//     a listener.
//   - An expired delegation token is refused at the login, not at the next request.
//
// Start reading at server.go.
package sasl
