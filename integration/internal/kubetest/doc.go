// Package kubetest runs Kubernetes without a container engine.
//
// etcd, kube-apiserver, kube-controller-manager, kube-scheduler and kube-proxy are the real
// programs (control_plane.go). This package stands in for the rest:
//
//   - the kubelet (kubelet.go, pod.go, volumes.go). A container is a process with the image's
//     files as a read-only root, its own network namespace and the pod's user. There are no cgroups,
//     and a container restarts after a second, without back-off;
//   - DNS, which has no cache (dns.go);
//   - a provider of volumes, which every node can attach, and of load balancers (provider.go);
//   - Argo CD, whose phases, waves, health checks and pruning follow Argo CD's source code
//     (argocd.go).
//
// All of it lives in the network namespace of the test's process, on fixed addresses. The package's
// TestMain must call harness.WithNetwork, and only one Cluster can run at a time.
package kubetest
