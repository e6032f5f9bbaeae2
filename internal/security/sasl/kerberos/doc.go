// Package kerberos implements SASL GSSAPI (RFC 4752) with Kerberos 5 (RFC 4121) on top of gokrb5.
//
//	client                            server
//	AP-REQ with the service ticket ->
//	                               <- AP-REP, if the client asked for mutual authentication
//	an empty message, after AP-REP ->
//	                               <- wrap token: no security layer is offered
//	wrap token: none is chosen     ->
//
// The server needs only its keytab, which it reads at every login. The client asks the KDC for
// one ticket per host and caches it. Neither uses gokrb5's sessions and replay cache, which
// start goroutines that never end, nor its service package, which takes the client's realm
// from the authenticator instead of from the ticket.
//
// Unlike Kafka, it supports only AES session keys, never runs kinit, and does not resolve an IP
// address to a host name for the service principal.
//
// Start reading at server.go and client.go.
package kerberos
