//go:build integration

package install

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// engine runs containers of the image on one network.
type engine struct {
	t          *testing.T
	network    *harness.Network
	config     v1.Config
	name       string // of the image
	files      string // the image's file system as a tar archive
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

func openImage() (io.ReadCloser, error) { return os.Open(artifact(".oci.tar")) }

// newEngine reads the image as docker load does.
func newEngine(t *testing.T) *engine {
	t.Helper()
	harness.Soak(t)
	network := harness.NewNetwork(t)
	manifest, err := tarball.LoadManifest(openImage)
	check.NoError(t, err)
	image, err := tarball.Image(openImage, nil)
	check.NoError(t, err)
	config, err := image.ConfigFile()
	check.NoError(t, err)
	flattened := mutate.Extract(image)
	defer flattened.Close()
	files, err := io.ReadAll(flattened)
	check.NoError(t, err)
	return &engine{t: t, network: network, config: config.Config, name: manifest[0].RepoTags[0], files: string(files)}
}

// create unpacks a container. env adds to the image's variables.
func (e *engine) create(image string, names []string, env ...string) *container {
	e.t.Helper()
	if image != e.name {
		e.t.Fatalf("the image is %s, not %s", e.name, image)
	}
	c := &container{engine: e, names: names, root: filepath.Join(e.t.TempDir(), "root")}
	check.NoError(e.t, os.MkdirAll(c.path("/proc"), 0o755))
	check.Output(e.t, e.files, "tar", "-C", c.root, "--numeric-owner", "-xpf", "-")
	// Only volumes are writable, as with a read-only root file system.
	check.NoError(e.t, os.Chmod(c.path("/tmp"), 0o555))
	check.NoError(e.t, os.Chmod(c.path(e.config.WorkingDir), 0o555))
	var enter []string
	c.address, enter = e.network.AddHost()
	user, group, _ := strings.Cut(e.config.User, ":")
	isolate := []string{
		harness.Need(e.t, "unshare", "apt-get install util-linux"),
		"--mount-proc", "--root", c.root, "--wd", e.config.WorkingDir, "--setuid", user, "--setgid", group,
	}
	c.cli = cli{e.t, slices.Concat(enter, []string{"env", "-i"}, e.config.Env, env, isolate, e.config.Entrypoint)}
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
func (c *container) launch() { c.process = c.start(c.names[0], c.engine.config.Cmd...) }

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
// and writes a record with acks=all while it is down.
func (e *engine) expectRollingUpdateToKeepRecords(client cli, bootstrap string) {
	e.t.Helper()
	client.run("topic", "create", "orders", "-p", "3", "-b", bootstrap)
	var values []string
	for _, c := range e.containers {
		c.stop()
		values = append(values, "without-"+c.names[0])
		client.produce(bootstrap, "orders", values[len(values)-1])
		c.launch()
		c.awaitReady()
	}
	client.expectRecords(bootstrap, "orders", values)
	client.run("cluster", "health", "--wait", patience.String(), "-b", bootstrap)
}
