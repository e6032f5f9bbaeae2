// Package klamm runs a Kafka-compatible node inside a Go program or test.
//
//	node, err := klamm.Start(ctx, klamm.Config{})
//	if err != nil { ... }
//	defer node.Close()
//	client, err := kgo.NewClient(kgo.SeedBrokers(node.Addrs()...))
//
// The node is the code that "klamm server" runs: a cluster of one broker and one controller,
// with real files and a real port. Several nodes can run in one process. They install no
// signal handler and change no setting of the Go runtime or of zerolog.
//
// A node panics if one of its invariants is broken, because going on could corrupt a log.
// That happens on the node's own goroutines, so it ends the host process.
//
// docs/develop/embedding.md has the details. The program is in cmd/klamm, and docs/internals/architecture.md
// describes the other packages.
package klamm
