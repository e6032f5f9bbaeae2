// Package clustercmd has the commands that operate a running cluster: klamm cluster, broker,
// partition and config.
package clustercmd
