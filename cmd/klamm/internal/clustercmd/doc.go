// Package clustercmd has the commands that operate a running cluster: klamm cluster, broker, quorum,
// feature, config, can-stop, reassign, balancer, replicas, partition and disk.
package clustercmd
