// Package access authorizes requests before their handlers see them.
//
// rules.go has a rule for every API of each kind of listener. Guard.Protect attaches them,
// and a server with Config.RequireAccessRules refuses an API that has no rule. A request inside an
// Envelope is checked by the same rules, with the identity of the original client.
//
//	g := access.New(access.Config{Authorizer: a, Image: replayer.Image, Loaded: loaded})
//	srv, err := server.New(cfg, g.Protect(protocol.BrokerListener, apis), log)
//
// A rule refuses the whole request, or removes the denied items and adds their errors to
// the handler's response. It also resolves topic ids, and never passes on an unknown one.
// Where only the handler can find the resources (Metadata, DescribeTopicPartitions, fetch
// sessions, tokens), the handler asks Request.Permissions. One request is decided on one image.
//
// Until Config.Loaded is closed, only super users are served. Other requests wait a few seconds for
// that channel to close, and then lose their connection, so that the client retries.
//
// Differences from Kafka:
//   - A broker authorizes config changes before it validates and forwards them.
//   - ClusterAction permits Fetch and ListOffsets with replica id -2, which brokers use to
//     repair replicas. The compaction reports in ListOffsets require ClusterAction.
//
// Start reading at rules.go.
package access
