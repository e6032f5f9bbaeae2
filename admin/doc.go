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
// An error says what failed and what to do next. If a broker sent an error code, errors.Is matches
// the error with that code's constant in package protocol.
//
// Most operations use franz-go's kadm and kgo, inside the function call or the method run (client.go).
// There are three ways to choose who gets a request:
//
//   - Client.broker asks one particular broker, and ask.Each asks many at once (one_broker.go).
//   - anyBroker and Client.respondingBroker choose a broker that responds (any_broker.go).
//   - Client.with opens a connection to a bootstrap address or to the active controller (connection.go).
//
// Only the checks of health and of a login dial a listed broker themselves, because they test the
// connection. A reading operation either is complete, or names the broker that has not responded, in its
// error or in the problems of its result (silence.go).
//
// The package keeps no state about the cluster. If the execution of a plan is interrupted, it resumes from
// the reassignments that the cluster has in progress. Plans and offsets can be saved in the formats
// of Kafka's tools (plan_file.go, offsets_file.go), and are checked against the cluster when read back.
//
// Operations on a mirror take a second Client for the mirror's source cluster. They only read from that
// cluster (mirror.go).
//
// Start reading at client.go, then topics.go.
package admin
