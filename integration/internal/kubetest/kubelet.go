//go:build integration

package kubetest

import (
	"context"
	"crypto/tls"
	"maps"
	"net/http"
	"slices"
	"syscall"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/kubeapi"
)

// podObject has the fields of a Pod that the kubelet acts on.
type podObject struct {
	Metadata kubeapi.Metadata
	Spec     struct {
		NodeName, RestartPolicy, ServiceAccountName string
		SecurityContext                             struct{ RunAsUser, FSGroup *int }
		InitContainers, Containers                  []containerSpec
		Volumes                                     []volumeSpec
	}
}

// syncPods starts the pods that have been scheduled, and stops those that are being deleted.
func (c *Cluster) syncPods(ctx context.Context) error {
	objects, err := kubeapi.List[podObject](ctx, c.API, "/api/v1/pods?fieldSelector=spec.nodeName!=")
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	wanted := make(map[string]bool)
	for _, object := range objects {
		uid := object.Metadata.UID
		wanted[uid] = object.Metadata.DeletionTimestamp == ""
		if c.pods[uid] == nil {
			c.assigned++
			p := newPod(ctx, c, object, c.assigned)
			c.pods[uid] = p
			c.running.Go(func() { p.run(ctx) })
		}
	}
	for uid, p := range c.pods {
		if !wanted[uid] {
			p.terminate()
		}
	}
	return nil
}

// started returns all pods that were ever started, oldest first.
func (c *Cluster) started() []*pod {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.pods), func(a, b *pod) int { return a.number - b.number })
}

// latest returns the newest pod with a name, or nil.
func (c *Cluster) latest(name string) *pod {
	for _, p := range slices.Backward(c.started()) {
		if p.Metadata.Name == name {
			return p
		}
	}
	return nil
}

func (c *Cluster) firstContainer(pod string) (first *container) {
	c.t.Helper()
	check.Eventually(c.t, patience, "a running container in "+pod, func() bool {
		if p := c.latest(pod); p != nil {
			first = p.containers[0]
		}
		return first != nil && first.process.Load() != nil
	})
	return first
}

// Exec returns the words that run a command in a pod's first container, in place of kubectl exec.
func (c *Cluster) Exec(pod string, command ...string) []string {
	c.t.Helper()
	return slices.Concat(c.firstContainer(pod).process.Load().enter, command)
}

// EnterNetwork returns the words that run a program of this machine in a pod's network, in place of
// kubectl port-forward.
func (c *Cluster) EnterNetwork(pod string) []string {
	c.t.Helper()
	return c.firstContainer(pod).pod.enterNetwork()
}

// Kill ends the process of a pod's first container, which the kubelet then restarts.
func (c *Cluster) Kill(pod string) {
	c.t.Helper()
	check.NoError(c.t, c.firstContainer(pod).process.Load().Signal(syscall.SIGKILL))
}

// serveLogs serves kubectl logs, with which Helm also prints the output of a hook that has failed.
func (c *Cluster) serveLogs(ctx context.Context, cert tls.Certificate) {
	ln, err := tls.Listen("tcp", HostIP+":10250", &tls.Config{Certificates: []tls.Certificate{cert}})
	check.NoError(c.t, err)
	mux := http.NewServeMux()
	mux.HandleFunc("/containerLogs/{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		if p := c.latest(r.PathValue("pod")); p != nil {
			http.ServeFile(w, r, p.logPath(r.PathValue("container")))
		}
	})
	server := &http.Server{Handler: mux}
	context.AfterFunc(ctx, func() { server.Close() })
	c.running.Go(func() { _ = server.Serve(ln) })
}

// reportPods prints the logs of the last pods if the test has failed, and saves all logs for go test -artifacts.
func (c *Cluster) reportPods() {
	check.NoError(c.t, shell("cp %q/*.log %q", c.dir, c.artifacts))
	if !c.t.Failed() {
		return
	}
	all := c.started()
	for _, p := range all[max(0, len(all)-12):] {
		for _, spec := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
			c.t.Logf("log of %s in pod %s at %s:\n%s", spec.Name, p.Metadata.Name, p.ip, tail(p.logPath(spec.Name)))
		}
	}
}
