// Package host is what a node provides to its roles: the configuration, directories, budget and
// metadata log, secured connections, listeners and the metrics registry.
//
// cmd/node fills in a Node and owns everything in it. broker/role and internal/node/quorum
// receive it, and read their settings from it. Those two packages never import each other: the
// broker sees the quorum through the interface Quorum. integration/sim fills in a Node too, and
// gives the broker another Platform, and the quorum member another network and Raft store.
//
// Start reading at Node.
package host
