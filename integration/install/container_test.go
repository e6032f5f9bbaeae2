//go:build integration

package install

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// engine runs containers of the image on one network.
type engine struct {
	t          *testing.T
	network    *harness.Network
	image      harness.Image
	containers []*container
}

// container has its own root directory and network namespace.
type container struct {
	cli     // runs klamm inside, like docker exec
	engine  *engine
	names   []string // in DNS
	address string
	root    string
	process *harness.Process
}

func newEngine(t *testing.T) *engine {
	t.Helper()
	harness.Soak(t)
	return &engine{t: t, network: harness.NewNetwork(t), image: harness.UnpackImage(t, artifact(".oci.tar"))}
}

// create unpacks a container. volumes maps its paths to directories, and env adds to the image's variables.
func (e *engine) create(image string, names []string, volumes map[string]string, env ...string) *container {
	e.t.Helper()
	if image != e.image.Name {
		e.t.Fatalf("the image is %s, not %s", e.image.Name, image)
	}
	c := &container{engine: e, names: names, root: filepath.Join(e.t.TempDir(), "root")}
	check.Output(e.t, "", "cp", "-a", e.image.Root, c.root)
	check.NoError(e.t, os.MkdirAll(c.path("/proc"), 0o755))
	// Only volumes are writable, as with a read-only root file system.
	check.NoError(e.t, os.Chmod(c.path("/tmp"), 0o555))
	check.NoError(e.t, os.Chmod(c.path(e.image.Config.WorkingDir), 0o555))
	var enter []string
	c.address, enter = e.network.AddHost()
	user, group, _ := strings.Cut(e.image.Config.User, ":")
	unshare := harness.Need(e.t, "unshare", "apt-get install util-linux")
	var mounts string
	for target, dir := range volumes {
		mounts += fmt.Sprintf("mount --bind %q %q; ", dir, c.path(target))
	}
	enter = append(enter, unshare, "--mount", "sh", "-ec", mounts+`exec "$@"`, "sh")
	isolate := []string{
		unshare,
		"--mount-proc", "--root", c.root, "--wd", e.image.Config.WorkingDir, "--setuid", user, "--setgid", group,
	}
	c.cli = cli{e.t, slices.Concat(enter, []string{"env", "-i"}, e.image.Config.Env, env, isolate, e.image.Config.Entrypoint)}
	e.containers = append(e.containers, c)
	var hosts strings.Builder
	for _, c := range e.containers {
		fmt.Fprintln(&hosts, c.address, strings.Join(c.names, " "))
	}
	for _, c := range e.containers {
		writeFile(e.t, c.path("/etc/hosts"), "127.0.0.1 localhost\n"+hosts.String())
	}
	return c
}

func (c *container) path(inside string) string { return filepath.Join(c.root, inside) }

// launch runs the image's default command.
func (c *container) launch() { c.process = c.start(c.names[0], c.engine.image.Config.Cmd...) }

func (c *container) stop() { c.process.Terminate(patience) }

// launchAll starts all containers and waits until they are ready.
func (e *engine) launchAll() {
	e.t.Helper()
	for _, c := range e.containers {
		c.launch()
	}
	for _, c := range e.containers {
		c.awaitReady()
	}
}

// expectRollingUpdateToKeepRecords restarts each container once the previous one is ready,
// and writes a record with acks=all while it is down. It returns those records.
func (e *engine) expectRollingUpdateToKeepRecords(client cli, bootstrap string) (values []string) {
	e.t.Helper()
	client.run("topic", "create", "orders", "-p", "3", "-b", bootstrap)
	for _, c := range e.containers {
		c.stop()
		values = append(values, "without-"+c.names[0])
		client.produce(bootstrap, "orders", values[len(values)-1])
		c.launch()
		c.awaitReady()
	}
	client.expectRecords(bootstrap, "orders", values)
	client.run("cluster", "health", "--wait", patience.String(), "-b", bootstrap)
	return values
}
