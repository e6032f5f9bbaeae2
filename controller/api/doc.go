// Package api holds the handlers of the controller listener, one file per API.
//
//	apis := api.APIs(api.Config{Controller: c, Log: log})
//	s, err := server.New(cfg, append(apis, shared...), log)
//
// A handler queues its request from the connection's reader, so the requests of a
// connection are decided in order. The connection's writer waits for the commit or the
// deadline, which is the client's timeout if the API has one.
//
// Brokers forward requests in an Envelope, with the client's principal (KIP-590).
// Clients may also send them directly (KIP-919); both pass the same access rule and handler. A forwarded
// request's errors go into the inner response, except NOT_CONTROLLER, on which the
// broker retries.
//
// Observers fetch the metadata log (fetch.go) and snapshots (fetch_snapshot.go) from
// the leader, and DescribeQuorum lists them. Other controllers respond with the
// leader's ID and address.
//
// ApiVersions and DescribeCluster are in the top-level package api. The server passes Raft
// connections to package raftlog before they reach a handler.
//
// Start reading at api.go, then create_topics.go.
package api
