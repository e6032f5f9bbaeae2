// Package operations tests the commands that operate a running cluster: topic, group, config,
// acl, user, quota, feature, broker and cluster. With KLAMM_NODE=kafka, the same tests run
// against Kafka nodes.
package operations
