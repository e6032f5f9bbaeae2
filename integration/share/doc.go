// Package share tests share groups at their partitions' leaders and share coordinators: what
// is delivered, and what survives a failover. The files carry the build tag integration.
package share
