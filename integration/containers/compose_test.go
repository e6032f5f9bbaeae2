//go:build integration

package containers

import (
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

// forEachFile runs a test with each file in deploy/compose, and gives it the controllers' services.
func forEachFile(t *testing.T, test func(p *project, controllers []string)) {
	t.Parallel()
	files := check.Glob(t, checkout+"/deploy/compose/*.yaml")
	if len(files) == 0 {
		t.Fatal("deploy/compose has no files")
	}
	for _, file := range files {
		t.Run(strings.TrimPrefix(file, checkout+"/deploy/compose/"), func(t *testing.T) {
			p := newProject(t, file, "localhost:19092,localhost:29092,localhost:39092")
			services := p.services()
			test(p, services[len(services)-3:])
		})
	}
}

// services returns the brokers before the controllers.
func (p *project) services() []string {
	return slices.Sorted(slices.Values(p.compose("config", "--services")))
}

func (p *project) awaitHealth() {
	p.t.Helper()
	p.klamm("cluster", "health", "--wait", patience.String())
}

// loseVolumes removes containers and their volumes, as "Replace a lost volume" says.
func (p *project) loseVolumes(services ...string) {
	p.t.Helper()
	for _, service := range services {
		p.compose("rm", "--stop", "--force", service)
		p.Podman("volume", "rm", "klamm_"+service)
	}
}

// awaitProbe waits until a container says why it is not ready.
func (p *project) awaitProbe(service, reason string) {
	p.t.Helper()
	check.Eventually(p.t, patience, service+" to report: "+reason, func() bool {
		status, _ := p.TryPodman("", "exec", containerOf(service), "klamm", "probe")
		return strings.Contains(status, reason)
	})
}

// nodeID returns the ID of a service's node.
func (p *project) nodeID(service string) string {
	variables := p.Podman("inspect", "--format", "{{range .Config.Env}} {{.}}{{end}}", containerOf(service))
	_, rest, _ := strings.Cut(variables, "KAFKA_NODE_ID=")
	id, _, _ := strings.Cut(rest, " ")
	return id
}

// upOnTheRelease starts the released image. That has no health check under Podman, so Compose does
// not wait for its nodes.
func (p *project) upOnTheRelease() {
	p.t.Helper()
	p.loadRelease()
	p.image = releasedImage
	p.up()
	for _, service := range p.services() {
		p.awaitReady(containerOf(service))
	}
}

func TestComposeKeepsRecordsThroughAnUpgradeKillsAndLostVolumes(t *testing.T) {
	forEachFile(t, func(p *project, _ []string) {
		p.upOnTheRelease()
		p.use("on the release")
		p.expectReplicas(3)

		p.image = image
		services := p.services()
		for _, service := range services {
			p.klamm("can-stop", p.nodeID(service), "--wait", patience.String())
			p.up("--no-deps", service)
			p.awaitHealth()
			check.Equal(p.t, "the image of "+service, p.Podman("inspect", "--format", "{{.ImageName}}", containerOf(service)), image)
			p.use("after the upgrade of " + service)
		}

		p.compose("kill", services[0])
		p.use("without " + services[0])
		p.compose("kill")
		p.up()
		p.awaitHealth()
		p.use("after all were killed")

		for _, service := range services {
			p.loseVolumes(service)
			p.up()
			p.awaitHealth()
			p.use("after the loss of " + service)
		}

		p.compose("down")
		p.up()
		p.awaitHealth()
		p.use("after down and up")
	})
}

func TestComposeRecoversFromTheLossOfAMajority(t *testing.T) {
	forEachFile(t, func(p *project, controllers []string) {
		p.up()
		p.use("before")
		p.awaitHealth()

		p.loseVolumes(controllers[:2]...)
		p.compose("up", "--detach")
		for _, service := range controllers[:2] {
			p.awaitProbe(service, "klamm metadata recover")
		}
		p.compose("stop")
		p.compose("run", "--rm", "--no-deps", controllers[2], "metadata", "recover", "--yes", "/var/lib/kafka/data")
		p.up()
		p.awaitHealth()
		p.use("after the recovery")

		// Even three empty controllers know that the cluster is not new.
		p.compose("stop")
		p.loseVolumes(controllers...)
		p.compose("up", "--detach")
		for _, service := range controllers {
			p.awaitProbe(service, "only joins an existing quorum")
		}
	})
}
