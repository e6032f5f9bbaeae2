// Package metadatacmd has klamm metadata: the commands that read the metadata log of a cluster, a
// directory or a backup, and the one that recovers a lost quorum.
//
// Start reading at metadata_source.go, which chooses among those sources.
package metadatacmd
