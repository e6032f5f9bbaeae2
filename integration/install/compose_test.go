//go:build integration

package install

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// project is a Compose file, with the containers and named volumes that it has created.
type project struct {
	*engine
	Services map[string]struct {
		Image       string
		Environment map[string]string
		Volumes     []struct{ Source, Target string }
		Ports       []struct {
			HostIP    string `json:"host_ip"`
			Published string
			Target    int
		}
	}
	volumes map[string]string // directories by name
}

// up creates and starts the services of a file.
func up(t *testing.T, file string) *project {
	p := &project{engine: newEngine(t), volumes: make(map[string]string)}
	compose := harness.Need(t, "docker-compose", "micromamba install -c conda-forge docker-compose")
	check.NoError(t, json.Unmarshal([]byte(check.Output(t, "", compose, "-f", checkout+"/deploy/compose/"+file, "config", "--format", "json")), p))
	for _, name := range slices.Sorted(maps.Keys(p.Services)) {
		service := p.Services[name]
		var env []string
		for variable, value := range service.Environment {
			env = append(env, variable+"="+value)
		}
		volumes := make(map[string]string)
		for _, v := range service.Volumes {
			if p.volumes[v.Source] == "" { // a new volume is a copy of the image's directory
				p.volumes[v.Source] = t.TempDir()
				check.Output(t, "", "cp", "-a", p.image.Root+v.Target+"/.", p.volumes[v.Source])
			}
			volumes[v.Target] = p.volumes[v.Source]
		}
		c := p.create(service.Image, []string{name}, volumes, env...)
		for _, port := range service.Ports {
			publish(t, net.JoinHostPort(port.HostIP, port.Published), fmt.Sprint(c.address, ":", port.Target))
		}
	}
	p.launchAll()
	return p
}

// wipe restarts containers with empty data volumes.
func (p *project) wipe(containers ...*container) {
	for _, c := range containers {
		c.stop()
		check.Output(p.t, "", "find", p.volumes[c.names[0]], "-mindepth", "1", "-delete")
	}
	for _, c := range containers {
		c.launch()
	}
}

// awaitProbe waits until a container says why it is not ready.
func (c *container) awaitProbe(reason string) {
	t := c.engine.t
	t.Helper()
	check.Eventually(t, patience, c.names[0]+" to report: "+reason, func() bool {
		status, _ := check.TryOutput(t, "", c.command("probe")...)
		return strings.Contains(status, reason)
	})
}

func TestComposeFiles(t *testing.T) {
	for file, nodes := range map[string]int{"compose.yaml": 3, "split.yaml": 6} {
		t.Run(file, func(t *testing.T) {
			const bootstrap = "localhost:19092,localhost:29092"
			p, host := up(t, file), cli{t, []string{harness.Binary(t)}}
			check.Equal(t, "services", len(p.Services), nodes)
			values := p.expectRollingUpdateToKeepRecords(host, bootstrap)

			controllers := p.containers[nodes-3:]
			for _, c := range controllers {
				p.wipe(c)
				c.awaitReady()
			}
			host.run("cluster", "health", "--wait", patience.String(), "-b", bootstrap)
			host.expectRecords(bootstrap, "orders", values)

			// This follows "Recover from the loss of a majority" in docs/install.md.
			p.wipe(controllers[:2]...)
			for _, c := range controllers[:2] {
				c.awaitProbe("klamm metadata recover")
			}
			for _, c := range p.containers {
				c.stop()
			}
			check.Output(t, "", controllers[2].command("metadata", "recover", "--yes", "/var/lib/kafka/data")...)
			p.launchAll()
			host.run("cluster", "health", "--wait", patience.String(), "-b", bootstrap)
			host.expectRecords(bootstrap, "orders", values)

			// Even three empty controllers know that the cluster is not new.
			p.wipe(controllers...)
			for _, c := range controllers {
				c.awaitProbe("only joins an existing quorum")
			}
		})
	}
}

// publish forwards the connections of a port until the test ends, as Docker's proxy does.
func publish(t *testing.T, address, target string) {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	check.NoError(t, err)
	var running sync.WaitGroup
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	running.Go(func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				continue
			}
			running.Go(func() { forward(near, far) })
			running.Go(func() { forward(far, near) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
}
