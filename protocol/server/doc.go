// Package server serves Kafka's protocol on a listener: framing, decoding, the order
// of responses, and the limits that keep one client from harming others.
//
// It owns connections, their buffers and their goroutines. Handlers implement the
// APIs, and Config has hooks for authorization and quotas.
//
//	s, err := server.New(server.Config{Listener: "PLAINTEXT"}, apis, log)
//	err = s.Serve(ctx, ln) // returns when ctx and all its goroutines have ended
//
// Each connection has a reader goroutine, which reads a frame, decodes it and runs the
// handler. If the response is complete and no earlier one is outstanding, the reader also writes
// it. The reader may also wait for a response whose wait is short (Answer.Brief), and then write
// it. Any other response that must wait (a long fetch, acks=all) needs a writer goroutine, which is
// started for the first such response. The writer completes and writes the queued responses in
// order. Produce is handled while earlier Produce responses wait (API.RunsAhead), and Produce
// requests that arrive together share one write for their responses. The share coordinator's APIs
// run ahead in the same way. Every other request starts after all earlier responses are written, as
// in Kafka. So reader and writer never write at the same time, and they need no lock.
//
// On a secured listener the reader first runs the TLS handshake (security.go) and the SASL
// login (sasl.go). Until the login succeeds, only ApiVersions reaches a handler, and the server
// does not recognize the preface that starts a Raft connection (Config.Preface). A failed login
// ends the connection.
//
// With Config.Turns, each step of a handshake, each request, each response that has waited and each MiB of a
// large response takes a turn (turns.go), unless the connection is from a node. In a lasting backlog, the
// requests of a client that has left are skipped. New connections then wait as bare sockets in the listener's
// lobby, which the hosts of nodes pass (lobby.go). That needs Linux and a *net.TCPListener.
//
// An invalid request closes the connection after the responses to earlier requests.
// When a client disconnects, its parked responses are dropped. When the context of
// Serve ends, they are written. A connection that has had no response by then gets a short time to
// send its first request. If it were closed earlier, librdkafka and other clients would conclude
// that the listener requires TLS or SASL.
//
// A panic in decoding is logged and closes the connection. A panic anywhere else may
// leave state half changed, so it ends the process, and the next start recovers as
// after a crash. Parsers of client bytes in handlers must not panic, and are fuzzed.
//
// docs/reference/limits.md lists the limits. They are in decode.go (structure, entries, strings),
// memory.go and budget.go (shared memory), connections.go and config.go (timeouts).
//
// Differences from Kafka: connections beyond max.connections are closed, not left
// waiting. A stalled request or response closes the connection after a minute, or
// sooner if others need its memory. A null in a non-nullable array is read as empty,
// because kmsg does not distinguish the two. A login has a deadline. ApiVersions may be repeated
// before the login. Any other request that arrives in the middle of the login gets no error
// response.
//
// Start reading at conn.go, then dispatch.go.
package server
