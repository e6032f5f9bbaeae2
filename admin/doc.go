// Package admin operates a running klamm or Kafka cluster. The command line and the web
// console are built on it.
//
//	c, err := admin.New(admin.Config{Servers: []string{"localhost:9092"}})
//	if err != nil { ... }
//	defer c.Close()
//	health, err := c.Health(ctx)
//
// Operations use the Kafka protocol with the client's credentials, so ACLs apply. They return
// structs whose JSON is what the commands print with --json, and they print nothing themselves.
// An error says what failed and what to do next. If a broker sent an error code, errors.Is
// matches it with the value in package protocol.
//
// Most operations use franz-go's kadm and kgo, through call and run in client.go. Those that
// must reach one particular node, such as a controller or a follower, use protocol/client,
// through with in connection.go.
//
// The package keeps no state about the cluster. An interrupted rebalance is resumed from the
// reassignments that the cluster has in progress. Plans and offsets can be saved in the formats
// of Kafka's tools (plan_file.go, offsets_file.go), and are checked against the cluster when read back.
//
// Operations on a mirror take a second Client for its source, from which they only read (mirror.go).
//
// Start reading at client.go, then topics.go.
package admin
