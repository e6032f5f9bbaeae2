// Package client is one connection to a peer that speaks the Kafka protocol. Brokers
// use it to reach the active controller and each other.
//
// It owns the connection, the correlation ids, the check of the peer's identity and the
// choice of versions. The caller decides whom to dial, when to retry, whether to pool
// connections and what an error code means.
//
//	conn, err := client.Dial(ctx, "host:9093", client.Config{ClientID: "broker-1"})
//	resp, err := conn.Request(ctx, kmsg.NewPtrBrokerHeartbeatRequest())
//	err = conn.Close()
//
// Dial logs in if Config.SASL is set, and the first request that is sent near the end of the SASL
// session re-authenticates. Dial sends ApiVersions, naming the expected node if Config.Peer is set.
// Requests then use the highest version that both sides know. Several goroutines may send requests
// at once; responses are matched by correlation id.
//
// Dial starts one goroutine, which reads responses, and Close waits for it. A request
// whose context ends is abandoned and the connection stays usable. After a partial
// write, an unreadable response or a stall, every request returns that error. With
// Config.Serial there is no goroutine, and the end of a request's context closes the
// connection. A connection that ends with an unanswered request or with its process is reset,
// so that the kernel does not deliver a request later. The peer or a proxy may have it already.
//
// Start reading at conn.go.
package client
