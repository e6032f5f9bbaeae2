// Package security tests nodes whose listeners use TLS and SASL: failover, certificate
// rotation, peers and clients with bad credentials, changes at run time, and the
// command-line tools. The tests need the build tag integration.
package security
