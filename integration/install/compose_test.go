//go:build integration

package install

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestComposeFiles(t *testing.T) {
	for file, nodes := range map[string]int{"compose.yaml": 3, "split.yaml": 6} {
		t.Run(file, func(t *testing.T) {
			e := newEngine(t)
			compose := harness.Need(t, "docker-compose", "micromamba install -c conda-forge docker-compose")
			var project struct {
				Services map[string]struct {
					Image       string
					Environment map[string]string
					Volumes     []struct{ Target string }
					Ports       []struct {
						HostIP    string `json:"host_ip"`
						Published string
						Target    int
					}
				}
			}
			check.NoError(t, json.Unmarshal([]byte(check.Output(t, "", compose, "-f", checkout+"/deploy/compose/"+file, "config", "--format", "json")), &project))
			if len(project.Services) != nodes {
				t.Fatalf("%d services", len(project.Services))
			}
			for _, name := range slices.Sorted(maps.Keys(project.Services)) {
				service := project.Services[name]
				var env []string
				for variable, value := range service.Environment {
					env = append(env, variable+"="+value)
				}
				c := e.create(service.Image, []string{name}, env...)
				if _, ok := e.config.Volumes[service.Volumes[0].Target]; !ok {
					t.Errorf("%s mounts its volume at %s, where the image keeps no data", name, service.Volumes[0].Target)
				}
				for _, port := range service.Ports {
					publish(t, net.JoinHostPort(port.HostIP, port.Published), fmt.Sprint(c.address, ":", port.Target))
				}
			}
			e.launchAll()
			e.expectRollingUpdateToKeepRecords(cli{t, []string{harness.Binary(t)}}, "localhost:19092,localhost:29092")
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
