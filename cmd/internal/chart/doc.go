// Package chart is the part of the Helm chart that runs: its two hooks and its init container.
// Together they do an operator's work, but only while Helm installs, upgrades or rolls back.
//
// The StatefulSets have the update strategy OnDelete, so Kubernetes stops no pod for a change.
//
//   - Check runs before Helm changes anything. It refuses a change that the running cluster would
//     not survive, and removes the votes of controllers that are about to be deleted.
//   - Rollout runs afterwards, and replaces the outdated pods. It keeps no state, so it can be
//     interrupted and repeated at any point.
//   - PodSettings runs in an init container, for settings that only the Kubernetes API knows.
//
// The hooks connect to the cluster with the nodes' own credentials. They rely on the chart's
// names, labels and node IDs (release.go), so the chart and the image must be of one version.
//
// Start reading at Rollout.
package chart
