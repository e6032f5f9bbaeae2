// Package operations tests what an operator uses to run a cluster.
//
// The files test:
//
//   - server, format and cluster_script: starting and stopping a node, klamm storage format, and
//     scripts/cluster.
//   - commands: klamm topic, group, config, acl, user, quota, feature, broker and cluster. With
//     KLAMM_NODE=kafka they run against Kafka nodes.
//   - console: the web console, over HTTP and in headless Chromium. If KLAMM_SCREENSHOTS names a
//     directory, every page is saved there in both themes, and TestTimelinePicture takes the README's picture.
//     The tests of pages that need only one healthy node are in package admin.
//   - settings: a setting takes effect or is refused by name. The expectations are Kafka's
//     behaviour at non-default values, and make soak checks them against Kafka.
//   - monitoring: health checks, metrics, and the dashboard and alerts of deploy/monitoring in a
//     real Prometheus.
//   - tools: the output of Kafka's command-line tools, compared with their output on Kafka 4.4.0.
//
// Each file in testdata/tools has commands and their recorded output, and runs on its own nodes.
// TestTools lists the directives. A command is written as in a shell, without "kafka-" and ".sh",
// and gets --bootstrap-server unless it has one. $BROKER, $CONTROLLER, $DATA and $TMP stand for
// this run's addresses and directories. Lines that start with "< " are standard input.
// tools_normal_test.go replaces IDs, times and ports in the output. A known difference from Kafka
// names one of the reasons in tools_test.go. The test also fails if a known difference has
// disappeared. All tools run in one JVM (testdata/Runner.java), because each start would cost a
// second of CPU. To record the output again:
//
//	KLAMM_NODE=kafka go test -tags integration ./integration/operations -run 'TestTools$' -rewrite
package operations
