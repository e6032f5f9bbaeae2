//go:build integration

package kubetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/internal/base/kubeapi"
	"github.com/klamm/klamm/internal/base/wait"
)

const patience = 3 * time.Minute

// pod is one incarnation of a pod, with an address that no other has.
type pod struct {
	podObject
	cluster     *Cluster
	number      int
	ip          string
	containers  []*container
	terminating context.Context
	terminate   context.CancelFunc
	sandbox     *exec.Cmd // holds the network namespace

	mu sync.Mutex // guards the containers' status, and orders its reports
}

func newPod(ctx context.Context, c *Cluster, object podObject, number int) *pod {
	p := &pod{podObject: object, cluster: c, number: number, ip: fmt.Sprintf("10.80.%d.%d", 1+number/250, 1+number%250)}
	p.terminating, p.terminate = context.WithCancel(ctx)
	for _, spec := range p.Spec.Containers {
		p.containers = append(p.containers, &container{containerSpec: spec, pod: p})
	}
	return p
}

func (p *pod) path(name string) string {
	return p.cluster.path(fmt.Sprint("pod-", p.number, "/", name))
}

func (p *pod) logPath(container string) string {
	return p.cluster.path(fmt.Sprintf("%03d-%s-%s.log", p.number, p.Metadata.Name, container))
}

func (p *pod) apiPath(resource, name string) string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/" + resource + "/" + name
}

// run runs the pod until it is deleted, or until ctx ends with the test.
func (p *pod) run(ctx context.Context) {
	phase, err := p.runInSandbox(ctx)
	if err != nil && ctx.Err() == nil {
		p.cluster.t.Errorf("pod %s: %v", p.Metadata.Name, err)
	}
	p.report(ctx, phase)
	<-p.terminating.Done()
	// The request fails if the pod was deleted by force.
	_ = p.cluster.API.Do(ctx, http.MethodDelete, p.apiPath("pods", p.Metadata.Name), manifest(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, p.Metadata.UID))
}

func (p *pod) runInSandbox(ctx context.Context) (phase string, err error) {
	for err := p.syncVolumes(ctx); err != nil; err = p.syncVolumes(ctx) {
		if !wait.Sleep(p.terminating, time.Second) {
			return "Failed", nil
		}
	}
	p.sandbox = exec.Command("sleep", "infinity")
	p.sandbox.SysProcAttr = linux.ChildInNewNetwork()
	if err := p.sandbox.Start(); err != nil {
		return "Failed", err
	}
	defer func() {
		_ = p.sandbox.Process.Kill()
		_ = p.sandbox.Wait()
	}()
	err = shell(`ip link add veth%d type veth peer name eth0 netns %d; ip link set veth%[1]d master %[3]s up
		nsenter --net=/proc/%[2]d/ns/net sh -ec 'ip link set lo up; ip address add %[4]s/16 dev eth0; ip link set eth0 up; ip route add default via %[5]s'`,
		p.number, p.sandbox.Process.Pid, bridge, p.ip, HostIP)
	if err != nil {
		return "Failed", err
	}
	defer func() { err = errors.Join(err, shell("ip link delete veth%d", p.number)) }()
	return p.runContainers(ctx)
}

func (p *pod) runContainers(ctx context.Context) (phase string, err error) {
	p.report(ctx, "Pending")
	for _, spec := range p.Spec.InitContainers {
		if ok, err := (&container{containerSpec: spec, pod: p, init: true}).run(ctx); !ok {
			return "Failed", err
		}
	}
	var running, refreshing sync.WaitGroup
	refresh, stop := context.WithCancel(ctx)
	refreshing.Go(func() {
		for wait.Sleep(refresh, 2*time.Second) {
			_ = p.syncVolumes(refresh) // as in the kubelet, a volume whose source is gone stays as it is
		}
	})
	succeeded, errs := make([]bool, len(p.containers)), make([]error, len(p.containers))
	for i, c := range p.containers {
		running.Go(func() { succeeded[i], errs[i] = c.run(ctx) })
	}
	running.Wait()
	stop()
	refreshing.Wait()
	if slices.Contains(succeeded, false) {
		return "Failed", errors.Join(errs...)
	}
	return "Succeeded", nil
}

func shell(format string, args ...any) error {
	script := fmt.Sprintf(format, args...)
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return nil
}

// report writes the pod's status.
func (p *pod) report(ctx context.Context, phase string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ready := "True"
	var statuses []string
	for _, c := range p.containers {
		if !c.ready {
			ready = "False"
		}
		state := json.RawMessage(`{"waiting": {"reason": "PodInitializing"}}`)
		if c.state != nil {
			state = c.state
		}
		statuses = append(statuses, string(manifest(`{"name": %q, "image": %q, "imageID": "", "ready": %t, "restartCount": %d, "state": %s}`,
			c.Name, c.Image, c.ready, c.restarts, state)))
	}
	err := p.cluster.API.Do(ctx, http.MethodPatch, p.apiPath("pods", p.Metadata.Name)+"/status", manifest(`{"apiVersion": "v1", "kind": "Pod", "metadata": {"uid": %q},
		"status": {"phase": %q, "podIP": %q, "podIPs": [{"ip": %[3]q}], "conditions": [{"type": "Ready", "status": %q}], "containerStatuses": [%s]}}`,
		p.Metadata.UID, phase, p.ip, ready, strings.Join(statuses, ",")))
	if err != nil && p.terminating.Err() == nil && !kubeapi.HasCode(err, http.StatusNotFound) {
		p.cluster.t.Log(err)
	}
}

// field returns a value of the downward API.
func (p *pod) field(path string) string {
	if key, ok := strings.CutPrefix(path, "metadata.labels['"); ok {
		return p.Metadata.Labels[strings.TrimSuffix(key, "']")]
	}
	if key, ok := strings.CutPrefix(path, "metadata.annotations['"); ok {
		return p.Metadata.Annotations[strings.TrimSuffix(key, "']")]
	}
	value, ok := map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": p.Metadata.Namespace, "spec.nodeName": p.Spec.NodeName}[path]
	if !ok {
		p.cluster.t.Errorf("the kubelet's stand-in lacks the field %s", path)
	}
	return value
}

func appendTo(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
}
