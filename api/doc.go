// Package api holds the handlers that both broker and controller listeners serve:
// ApiVersions, DescribeCluster, DescribeAcls, DescribeConfigs and changes of the log
// level.
//
// Env supplies what differs between the listeners: the image, the controller's ID and
// the epoch of the features. The package starts no goroutines and takes no locks.
//
//	env := api.Env{Kind: protocol.BrokerListener, ClusterID: id, NodeID: 1, Image: replay.Image}
//	apis = append(apis, api.ApiVersions(env), api.DescribeCluster(env))
//
// ApiVersions advertises only the APIs that the listener serves, because a request for
// any other closes the connection. protocol/server responds to unsupported versions of
// ApiVersions itself.
//
// Start reading at api_versions.go.
package api
