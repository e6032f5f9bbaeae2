//go:build integration

// Package enginetest gives a test a container engine of its own: Podman with runc, which serves
// Docker's API on a socket. The engine has its own store, and its own network, mount and PID
// namespaces, so tests can use fixed ports in parallel, and no container outlives its test.
//
// The engine's host is that network namespace. Run and Dial reach its published ports.
package enginetest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const startTimeout = time.Minute

// Engine is a running Podman.
type Engine struct {
	t   *testing.T
	dir string
	pid int // of a process in the engine's network namespace
}

// containersConf lowers the limits to what an engine without CAP_SYS_RESOURCE can grant, and does
// without systemd.
const containersConf = `[containers]
default_ulimits = ["nofile=20000:20000", "nproc=4000:4000"]
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "DIR/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
image_copy_tmp_dir = "DIR"
`

const storageConf = `[storage]
driver = "overlay"
graphroot = "DIR/store"
runroot = "/run/containers/storage"
`

// serve is the first process of the namespaces. It ends when the test closes its input.
// A bridge of netavark 1.4 changes its MAC address as containers join. Unless it announces that,
// earlier containers lose their DNS server for up to a minute.
const serve = `mount -t tmpfs tmpfs /run
ip link set lo up
echo 1 >/proc/sys/net/ipv4/conf/all/arp_notify
podman system service --time 0 "$DOCKER_HOST" &
cat`

// Start starts an engine, or skips the test with the reason why none can run here.
func Start(t *testing.T) *Engine {
	t.Helper()
	for _, program := range []string{"podman", "runc", "iptables", "ip", "unshare", "nsenter"} {
		if _, err := exec.LookPath(program); err != nil {
			check.SkipUnavailable(t, "no container engine can run without %s: apt-get install podman runc netavark aardvark-dns iptables iproute2", program)
		}
	}
	unshare := []string{"unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc"}
	if _, err := check.TryOutput(t, "", append(unshare, "true")...); err != nil {
		check.SkipUnavailable(t, "no container engine can run without root and its namespaces: %v", err)
	}
	// The path of a socket must be shorter than that of t.TempDir may be.
	dir, err := os.MkdirTemp("", "engine")
	check.NoError(t, err)
	t.Cleanup(func() { check.NoError(t, os.RemoveAll(dir)) })
	e := &Engine{t: t, dir: dir}
	check.WriteFile(t, dir+"/containers.conf", strings.ReplaceAll(containersConf, "DIR", dir))
	check.WriteFile(t, dir+"/storage.conf", strings.ReplaceAll(storageConf, "DIR", dir))
	e.launch(append(unshare, "sh", "-ec", serve))
	e.skipUnlessContainersRun()
	return e
}

func (e *Engine) launch(words []string) {
	t := e.t
	log, err := os.Create(e.dir + "/log")
	check.NoError(t, err)
	defer log.Close()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), e.variables()...), log, log
	input, err := cmd.StdinPipe()
	check.NoError(t, err)
	check.NoError(t, cmd.Start())
	e.pid = cmd.Process.Pid
	t.Cleanup(func() {
		if t.Failed() {
			e.logContainers()
		}
		// This also removes their cgroups, which the end of the namespaces would leave behind.
		_ = exec.Command("podman", "--url", e.host(), "rm", "--all", "--force", "--time", "0").Run()
		input.Close()
		_ = cmd.Wait() // a failure of the engine has failed a command of the test
	})
	serves := check.Poll(t, startTimeout, 50*time.Millisecond, func() bool { return e.get("/_ping", nil) == nil })
	if !serves {
		check.SkipUnavailable(t, "no container engine can run here: Podman does not serve its API:\n%s", check.ReadFile(t, log.Name()))
	}
}

// trial is the outcome of this process's first container.
var trial struct {
	once sync.Once
	err  error
}

// skipUnlessContainersRun tries a container without an image, so that a broken image is a failure.
func (e *Engine) skipUnlessContainersRun() {
	trial.once.Do(func() {
		root := filepath.Join(e.dir, "trial")
		check.NoError(e.t, os.Mkdir(root, 0o755))
		_, trial.err = e.TryPodman("", "run", "--rm", "--volume", harness.Binary(e.t)+":/klamm:ro", "--rootfs", root, "/klamm", "version")
	})
	if trial.err != nil {
		check.SkipUnavailable(e.t, "no container engine can run here: %v", trial.err)
	}
}

func (e *Engine) socket() string { return e.dir + "/docker.sock" }

func (e *Engine) host() string { return "unix://" + e.socket() }

// variables point every client at this engine, and at no configuration of the user.
func (e *Engine) variables() []string {
	return []string{
		"DOCKER_HOST=" + e.host(), "DOCKER_CONFIG=" + e.dir,
		"CONTAINERS_CONF=" + e.dir + "/containers.conf", "CONTAINERS_STORAGE_CONF=" + e.dir + "/storage.conf",
	}
}

// Words returns a command that runs on the engine's host, with DOCKER_HOST set. The given words may
// begin with more variables.
func (e *Engine) Words(words ...string) []string {
	return slices.Concat([]string{"nsenter", "--net=" + e.namespace(), "env"}, e.variables(), words)
}

func (e *Engine) namespace() string { return fmt.Sprintf("/proc/%d/ns/net", e.pid) }

// Run runs a command on the engine's host, which must succeed, and returns its output.
func (e *Engine) Run(words ...string) string {
	e.t.Helper()
	return check.Output(e.t, "", e.Words(words...)...)
}

// TryPodman runs the engine's command line, which takes Docker's commands, with an input.
func (e *Engine) TryPodman(input string, args ...string) (string, error) {
	return check.TryOutput(e.t, input, append([]string{"podman", "--url", e.host()}, args...)...)
}

// Podman is TryPodman for a command that must succeed.
func (e *Engine) Podman(args ...string) string {
	e.t.Helper()
	out, err := e.TryPodman("", args...)
	check.NoError(e.t, err)
	return strings.TrimSpace(out)
}

// Log returns both outputs of a container.
func (e *Engine) Log(container string) string {
	out, _ := exec.Command("podman", "--url", e.host(), "logs", container).CombinedOutput() // an error is part of the text
	return string(out)
}

func (e *Engine) logContainers() {
	const tailBytes = 4000
	containers, _ := e.list("?all=true") // the engine's log says why it fails
	for _, c := range containers {
		log := e.Log(c.ID)
		e.t.Logf("container %v (%s):\n%s", c.Names, c.State, log[max(0, len(log)-tailBytes):])
	}
	log, _ := os.ReadFile(e.dir + "/log")
	e.t.Logf("the engine:\n%s", log[max(0, len(log)-tailBytes):])
}
