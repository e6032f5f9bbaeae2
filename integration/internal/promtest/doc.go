// Package promtest runs a real Prometheus beside a test's cluster.
package promtest
