// Package security turns a node's configuration into TLS and SASL for its listeners and its
// outgoing connections, and keeps them current.
//
//	s, err := security.New(cfg)          // reads the stores and the JAAS configuration
//	go s.Run(ctx)                        // follows the files and the dynamic configs
//	secured, err := s.BrokerListener(l)  // for protocol/server
//	login := s.PeerLogin(name)           // for protocol/client
//
// As in Kafka, connections to a peer use the settings of the listener that they lead to:
// the inter-broker listener or the first controller listener. A change affects new
// connections only. A change that cannot be loaded is logged and tried again, and the old
// settings stay in use. The formats and mechanisms are in internal/security/certs and internal/security/sasl.
//
// Differences from Kafka: stores are also reloaded when their files change. Dynamic
// changes of all ssl.* and sasl.* keys take effect at once, where Kafka applies only the changes to
// the stores, and defers the rest until the next start. A node starts with the dynamic configs in
// its own metadata log, so it does not need the stores that those configs have replaced. If the
// controllers refuse a starting broker that uses its dynamic configs, the broker also tries the
// settings of its configuration file alone.
//
// Start reading at security.go, then endpoint.go.
package security
