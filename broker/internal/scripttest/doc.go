// Package scripttest runs datadriven scripts against a broker's services, in fake time.
//
// A Cluster has metadata that the script changes, real replicas on an in-memory file system, and a
// network whose faults the script sets. Each script runs in its own synctest bubble. After each
// command, the cluster waits until all goroutines are blocked, and prints what has happened: the
// requests between brokers, the warnings in the log, and the results of operations.
//
// These commands work in every script:
//
//	setup                                     runs each line of its input as a command
//	topic NAME LEADER...                      creates a topic with one partition per leader
//	delete-topic NAME
//	leader t-0 BROKER [isr=(1,2)]             starts a leader epoch; -1 is no leader
//	leader t-0 BROKER unclean [from=N]        the same by an unclean election; the log stays as it is
//	config topic|group|broker NAME KEY=VALUE  the broker named "default" is all brokers
//	feature NAME LEVEL
//	fence BROKER, restart BROKER
//	peer BROKER MODE                          sets how the broker responds; see Peer
//	replicate t-0                             lets the followers fetch up to the log end
//	log t-0                                   prints the leader's log
//	sleep DURATION                            advances the fake clock
//
// Rewrite the scripts with -rewrite, and read the diff. Only tests import this package.
package scripttest
