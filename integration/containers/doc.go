// Package containers tests clusters that are deployed as containers are: with wildcard
// binds, the same ports on every host, and port mappings that can misroute, stall and
// slow down connections. It also runs the commands of README.md and docs/quorum.md,
// which use fixed ports. The tests need root, for network namespaces.
package containers
