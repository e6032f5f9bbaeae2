//go:build integration

package containers

import (
	"fmt"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/enginetest"
)

func newProjectWithShell(t *testing.T, file string) *project {
	p := newProject(t, vendorsFile(file), "localhost:9092")
	p.Podman("load", "--input", enginetest.TestcontainersImage(distVariable))
	p.image = testcontainersImage
	return p
}

// expectFailure runs a command of the engine, which must fail with a message.
func (h *host) expectFailure(message string, args ...string) {
	h.t.Helper()
	_, err := h.TryPodman("", args...)
	check.Contains(h.t, fmt.Sprint(err), message)
}

func TestServicePreparesATopicOnANodeWithZooKeepersAuthorizer(t *testing.T) {
	p := newProjectWithShell(t, "scripts-confluent")
	p.compose("run", "--rm", "prepare")
	p.up("kafka")
	check.Contains(t, p.klamm("topic", "consume", "prices", "--exit-at-end"), "1.08")

	p.klamm("acl", "add", "User:alice", "read", "topic:prices")
	p.up("--force-recreate", "kafka")
	p.use("in a new container")
	p.expectFailure("TOPIC_AUTHORIZATION_FAILED", "exec", containerOf("kafka"), "klamm", "topic", "consume", "prices", "--exit-at-end")
}

func TestWrappedEntryPointPassesTheHealthChecksOfAllVendors(t *testing.T) {
	p := newProjectWithShell(t, "scripts-bitnami")
	p.up()
	p.use("first")
	kafka := containerOf("kafka")
	for _, path := range []string{"%s", "/bin/%s", "%s.sh", "/opt/kafka/bin/%s.sh", "/opt/bitnami/kafka/bin/%s.sh"} {
		const server = "--bootstrap-server=localhost:9092"
		check.Contains(t, p.Podman("exec", kafka, fmt.Sprintf(path, "kafka-topics"), server, "--list"), "orders")
		check.Contains(t, p.Podman("exec", kafka, fmt.Sprintf(path, "kafka-broker-api-versions"), server), "(id: 5 ")
	}
	p.expectFailure("kafka-acls.sh: klamm's image does not imitate", "exec", kafka, "kafka-acls.sh", "--list")
	p.expectFailure("klamm does not read", "exec", kafka, "sh", "-c", "echo a=b >>/opt/bitnami/kafka/config/server.properties; /run.sh")

	// The signal must pass through three shells.
	p.Podman("stop", "--time", "100", kafka)
	check.Contains(t, p.Log(kafka), `"message":"stopped"`)
}

func TestProductionImageNamesTheImageThatHasAShell(t *testing.T) {
	p := newProject(t, vendorsFile("scripts-confluent"), "localhost:9092")
	p.compose("up", "--detach")
	check.Equal(t, "exit code of the command", p.Podman("wait", containerOf("prepare")), "2")
	check.Contains(t, p.Log(containerOf("prepare")), testcontainersImage)

	kafka := containerOf("kafka")
	p.expectFailure("exit status 1", "healthcheck", "run", kafka)
	check.Contains(t, p.Podman("inspect", "--format", "{{json .State}}", kafka), testcontainersImage)
	p.expectFailure(testcontainersImage, "exec", kafka, "/opt/kafka/bin/kafka-topics.sh", "--list")
	p.expectFailure(testcontainersImage, "run", "--rm", "--entrypoint", "/bin/bash", image, "-c", ":")
}
