// Package kubernetes tests the Helm chart against the real control plane, which
// integration/internal/kubetest starts. The tests need root, and run only in make soak.
//
// Each test changes a release under a producer with acks=all and a consumer, and fails if an
// acknowledged record is missing. The longest pause of the writes during each step is logged as a
// benchmark. integration/install has the tests of the rendered chart, which run in CI (.ci/run).
//
// With KLAMM_DEPLOYER=argocd, the same tests render the chart without a cluster, pass it through
// Kustomize, and apply it in Argo CD's sequence (deploy_test.go). make soak does that for the tests
// whose subject is the upgrade of a release.
//
// make soak installs the control plane with scripts/programs. go test -artifacts keeps the pods' logs.
//
// The tests simulate or omit the kubelet, the container engine, DNS, volumes, load balancers,
// cert-manager, external-dns, the Prometheus Operator, service meshes and OpenShift. They do not
// cover a backup, a restore, workload identities or Helm 3.
package kubernetes
