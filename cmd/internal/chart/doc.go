// Package chart is the code that the Helm chart executes: its two hooks and its init container.
// Together they do the work of a Kubernetes operator, but only during an installation, an upgrade
// or a rollback.
//
// The StatefulSets have the update strategy OnDelete, so Kubernetes stops no pod for a change.
//
//   - Check runs before Helm changes anything. It refuses a change that the running cluster would
//     not survive, and removes the controllers that are about to be deleted from the quorum's
//     voters.
//   - Rollout waits until the StatefulSets have been applied, and replaces the outdated pods. It
//     keeps no state, so it can be interrupted and repeated at any point.
//   - PodSettings runs in an init container, for settings that only the Kubernetes API knows.
//
// Argo CD renders the chart without a cluster, so no safety check may exist only in a template
// (fixed.go). It runs Check as a PreSync hook and Rollout as a Sync hook, and has no rollback: a
// return to old values is another upgrade.
//
// The hooks connect to the cluster with the nodes' own credentials. They rely on the chart's
// names, labels and node IDs (release.go), so the chart and the image must be of one version.
//
// Start reading at Rollout.
package chart
