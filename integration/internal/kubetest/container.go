//go:build integration

package kubetest

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

type containerSpec struct {
	Name, Image string
	Args        []string
	Env         []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef                      *struct{ FieldPath string }
			ConfigMapKeyRef, SecretKeyRef *keyRef
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                  []struct{ Name, MountPath string }
	LivenessProbe, ReadinessProbe *probe
}

// keyRef names an entry of a ConfigMap or a Secret.
type keyRef struct {
	Name, Key string
	Optional  bool
}

type probe struct {
	HTTPGet                                         struct{ Path, Port, Scheme string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

type container struct {
	containerSpec
	pod     *pod
	init    bool
	process atomic.Pointer[process] // nil while none runs

	// pod.mu guards the status.
	ready    bool
	restarts int
	state    json.RawMessage
}

type process struct {
	*os.Process
	enter []string // the words that run another command in the same environment
}

// errEnvironment marks a variable whose Secret or ConfigMap is missing. The kubelet waits for it.
var errEnvironment = errors.New("cannot read a variable")

// run runs the container as often as the restart policy says, and reports whether it succeeded.
func (c *container) run(ctx context.Context) (ok bool, err error) {
	for {
		code, err := c.runOnce(ctx)
		if errors.Is(err, errEnvironment) {
			if !wait.Sleep(c.pod.terminating, time.Second) {
				return false, nil
			}
			continue
		}
		c.update(ctx, func() { c.ready, c.state = false, manifest(`{"terminated": {"exitCode": %d}}`, code) })
		if err != nil || (c.init && code == 0) || c.pod.Spec.RestartPolicy == "Never" || !wait.Sleep(c.pod.terminating, time.Second) {
			return err == nil && code == 0, err
		}
		c.update(ctx, func() { c.restarts++ })
	}
}

func (c *container) update(ctx context.Context, change func()) {
	c.pod.mu.Lock()
	change()
	c.pod.mu.Unlock()
	if !c.init {
		c.pod.report(ctx, "Running")
	}
}

func (c *container) runOnce(ctx context.Context) (code int, err error) {
	enter, command, err := c.prepare(ctx)
	if err != nil {
		return 0, err
	}
	log, err := appendTo(c.pod.logPath(c.Name))
	if err != nil {
		return 0, err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, enter[0], slices.Concat(enter[1:], command)...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	c.process.Store(&process{cmd.Process, enter})
	defer c.process.Store(nil)
	stop := func() { _ = cmd.Process.Signal(syscall.SIGTERM) } // fails only if it has exited
	defer context.AfterFunc(c.pod.terminating, stop)()
	c.update(ctx, func() { c.ready, c.state = c.ReadinessProbe == nil, manifest(`{"running": {}}`) })

	var probes sync.WaitGroup
	probing, cancel := context.WithCancel(ctx)
	probes.Go(func() {
		c.watch(probing, c.ReadinessProbe, false, func(ok bool) { c.update(ctx, func() { c.ready = ok }) })
	})
	probes.Go(func() { c.watch(probing, c.LivenessProbe, true, func(bool) { stop() }) })
	_ = cmd.Wait() // the exit code has the result
	cancel()
	probes.Wait()
	return cmd.ProcessState.ExitCode() & 0xff, nil
}

// prepare creates the container's root directory. It returns the words that enter the container,
// and its command.
func (c *container) prepare(ctx context.Context) (enter, command []string, err error) {
	p := c.pod
	image, ok := p.cluster.images[c.Image]
	if !ok {
		return nil, nil, fmt.Errorf("there is no image %s", c.Image)
	}
	env, references, err := c.environment(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errEnvironment, err)
	}
	args := image.Config.Cmd
	if c.Args != nil {
		args = c.Args
	}
	command = slices.Clone(image.Config.Entrypoint)
	for _, arg := range args {
		command = append(command, references.Replace(arg))
	}
	root := p.path("root-" + c.Name)
	create := fmt.Sprintf(`test ! -d %q || exit 0; cp -al %q %[1]q; cd %[1]q; mkdir proc
		printf 'nameserver %[3]s\nsearch %[4]s.%[5]s %[5]s cluster.local\noptions ndots:5\n' >etc/resolv.conf; echo 127.0.0.1 localhost >etc/hosts`,
		root, image.Root, HostIP, p.Metadata.Namespace, clusterDomain)
	mount := fmt.Sprintf("mount -o bind,ro %q %[1]q; mount --rbind /proc %[1]q/proc", root)
	for _, m := range c.VolumeMounts {
		options := "bind,ro"
		if i := slices.IndexFunc(p.Spec.Volumes, func(v volumeSpec) bool { return v.Name == m.Name }); p.Spec.Volumes[i].isWritable() {
			options = "bind"
		}
		create += fmt.Sprintf("; mkdir -p %q", root+m.MountPath)
		mount += fmt.Sprintf("; mount -o %s %q %q", options, p.path(m.Name), root+m.MountPath)
	}
	chroot, err := exec.LookPath("chroot")
	if err != nil {
		return nil, nil, err
	}
	user, groups := image.Config.User, ""
	if security := p.Spec.SecurityContext; security.RunAsUser != nil {
		user = fmt.Sprint(*security.RunAsUser, ":0")
	}
	if group := p.Spec.SecurityContext.FSGroup; group != nil {
		groups = fmt.Sprint(*group)
	}
	return slices.Concat(
		p.enterNetwork(), []string{"unshare", "--mount", "sh", "-ec", mount + `; exec "$@"`, "sh", "env", "-i"},
		image.Config.Env, env, []string{chroot, "--userspec=" + user, "--groups=" + groups, root},
	), command, shell("%s", create)
}

func (p *pod) enterNetwork() []string {
	return []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", p.sandbox.Process.Pid)}
}

// environment returns the container's variables, and what replaces references to them.
func (c *container) environment(ctx context.Context) (env []string, _ *strings.Replacer, _ error) {
	env = []string{"KUBERNETES_SERVICE_HOST=" + apiServiceIP, "KUBERNETES_SERVICE_PORT=443"}
	var references []string
	for _, v := range c.Env {
		value := strings.NewReplacer(references...).Replace(v.Value)
		if ref := v.ValueFrom.FieldRef; ref != nil {
			value = c.pod.field(ref.FieldPath)
		}
		if ref := cmp.Or(v.ValueFrom.ConfigMapKeyRef, v.ValueFrom.SecretKeyRef); ref != nil {
			object, entries := &source{Name: ref.Name, Optional: ref.Optional}, make(map[string][]byte)
			from := projection{ConfigMap: object}
			if v.ValueFrom.SecretKeyRef != nil {
				from = projection{Secret: object}
			}
			if err := c.pod.read(ctx, from, entries); err != nil {
				return nil, nil, err
			}
			entry, ok := entries[ref.Key]
			if !ok && ref.Optional {
				continue
			} else if !ok {
				return nil, nil, fmt.Errorf("%s has no key %s", ref.Name, ref.Key)
			}
			value = string(entry)
		}
		env, references = append(env, v.Name+"="+value), append(references, "$("+v.Name+")", value)
	}
	return env, strings.NewReplacer(references...), nil
}

// watch sends a probe until ctx ends, and calls changed when its result changes.
func (c *container) watch(ctx context.Context, p *probe, passing bool, changed func(passing bool)) {
	if p == nil {
		return
	}
	var url string
	for _, port := range c.Ports {
		if port.Name == p.HTTPGet.Port {
			url = fmt.Sprintf("%s://%s:%d%s", strings.ToLower(p.HTTPGet.Scheme), c.pod.ip, port.ContainerPort, p.HTTPGet.Path)
		}
	}
	client := &http.Client{
		Timeout:   time.Duration(p.TimeoutSeconds) * time.Second,
		Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	}
	// The kubelet's first probe comes at a random point of the period, so it can be early.
	for failures, pause := 0, time.Second; wait.Sleep(ctx, pause); pause = time.Duration(p.PeriodSeconds) * time.Second {
		resp, err := client.Get(url)
		failures++
		if err == nil {
			resp.Body.Close()
			if resp.StatusCode < http.StatusBadRequest {
				failures = 0
			}
		}
		if (passing && failures >= p.FailureThreshold) || (!passing && failures == 0) {
			passing = !passing
			changed(passing)
		}
	}
}
