// Package grouptest drives members of consumer, share, streams and classic groups with
// raw requests, so that a test decides when each heartbeat is sent. It works with Kafka
// as with klamm. The files carry the build tag integration.
//
// Requests go to the group's current coordinator and are repeated while it moves or
// loads. Methods named Try return the broker's error; the others fail the test.
//
// Start reading at member.go.
package grouptest
