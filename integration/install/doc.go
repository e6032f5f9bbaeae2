// Package install tests klamm as users install and deploy it. The tests need root, for their
// namespaces.
//
// Files without a prefix test what make dist and go install produce, and run only in make soak.
// integration/containers runs the images. The Helm tests only render the chart, and run in the gate;
// integration/kubernetes runs it.
//
// The containers files test clusters with wildcard binds, the same ports on every host, and port
// mappings that can misroute, stall and slow down connections. They also run the commands of the
// README and the manuals, which use fixed ports.
package install
