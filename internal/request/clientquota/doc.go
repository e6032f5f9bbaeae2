// Package clientquota enforces the client quotas of the metadata image.
//
//	q := clientquota.New(cfg, log)
//	replayer.Subscribe(q)
//	go q.Run(ctx)
//	srv, err := server.New(serverConfig, q.Enforce(kind, apis), log)
//
// rules.go finds a client's quota, and which other clients share it. buckets.go
// charges what they use to a token bucket, which may go into debt. enforce.go
// reports the time to repay the debt as throttle_time_ms and mutes the connection
// for that time; it never delays a response (KIP-219). Consumers that share a quota take turns
// (fetch.go). The controller charges mutations while it decides them (mutations.go), and the
// listeners charge new connections (addresses.go).
//
// Without quotas, a request costs one atomic load. Otherwise it takes one leaf
// lock for each kind of quota that applies to its client.
//
// Kafka averages over a sliding window, which lets a client send ten seconds'
// worth at once and then makes its rate oscillate. A token bucket keeps the rate even.
// integration/oracle/differences.md lists the other differences. Start reading at enforce.go.
package clientquota
