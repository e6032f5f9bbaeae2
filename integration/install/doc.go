// Package install tests klamm as users install and deploy it. The tests need root, for their
// namespaces.
//
// Files without a prefix test what make dist and go install produce, and run only in make soak.
// integration/containers runs the images. The Helm tests only render the chart, and run in CI
// (.ci/run); integration/kubernetes runs it.
//
// The files containers_*_test.go test clusters with wildcard binds, the same ports on every host,
// and port mappings that can misroute, stall and slow down connections.
//
// The files manual*_test.go follow the README, the tutorial and the operator's pages as they are
// printed, and compare the output with the page's. The operator's pages run on machines that are
// namespaces, each with the deb installed.
//
// In a console block, the output must match apart from IDs, times and numbers, and "..." stands for
// any lines. A block whose first line is "# On node3" or "# On each machine" runs there. Small scripts
// stand in for ssh, scp, sudo, systemctl and journalctl. The tests of topicctl are skipped unless a
// static binary of topicctl v2.0.2 is on the PATH.
package install
