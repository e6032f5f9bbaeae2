//go:build integration

package containers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

func TestImageServesWithoutVariablesAndKeepsItsRecords(t *testing.T) {
	h := newHost(t)
	h.Podman("run", "--detach", "--name", "klamm", "--publish", "127.0.0.1:9092:9092", "--env", "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
		"--read-only", "--cap-drop", "ALL", image)
	h.awaitReady("klamm")
	h.Podman("healthcheck", "run", "klamm")
	h.use("first")
	if _, err := h.TryPodman("", "exec", "klamm", "sh", "-c", ":"); err == nil {
		t.Error("the image has a shell")
	}

	h.Podman("stop", "klamm")
	check.Equal(t, "user and exit code", h.Podman("inspect", "--format", "{{.Config.User}} {{.State.ExitCode}}", "klamm"), "1000:1000 0")
	h.Podman("start", "klamm")
	h.awaitReady("klamm")
	h.use("second")
}

func TestImageTakesTheSecretsOfApachesImage(t *testing.T) {
	harness.Soak(t)
	h := newHost(t)
	ca := certstest.NewCA(t, "ca")
	stores := certstest.Settings(t, certstest.JKS, ca.Issue(t, "kafka", certstest.Hosts("kafka")), ca)
	secrets := t.TempDir()
	check.NoError(t, os.Chmod(secrets, 0o755))
	client := "security.protocol=SSL\n"
	for file, key := range map[string]string{
		"node.jks": "ssl.keystore.location", "ca.jks": "ssl.truststore.location",
		"store": "ssl.keystore.password", "key": "ssl.key.password", "trust": "ssl.truststore.password",
	} {
		content, value := certstest.Password+"\n", certstest.Password
		if strings.HasSuffix(key, ".location") {
			content, value = string(check.ReadFile(t, stores[key])), "/etc/kafka/secrets/"+file
		}
		check.WriteFile(t, filepath.Join(secrets, file), content)
		client += key + "=" + value + "\n"
	}
	check.WriteFile(t, filepath.Join(secrets, "client.properties"), client)

	const clusterID = "MkU3OEVBNTcwNTJENDM2Qg"
	args := []string{"run", "--detach", "--name", "kafka", "--hostname", "kafka", "--volume", secrets + ":/etc/kafka/secrets:ro"}
	for _, variable := range []string{
		"CLUSTER_ID=" + clusterID, "KAFKA_NODE_ID=7", "KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_HEAP_OPTS=-Xmx1G",
		"KAFKA_LISTENERS=SSL://:9092,CONTROLLER://:9093", "KAFKA_ADVERTISED_LISTENERS=SSL://kafka:9092",
		"KAFKA_INTER_BROKER_LISTENER_NAME=SSL", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER", "KAFKA_CONTROLLER_QUORUM_VOTERS=7@kafka:9093",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SSL:SSL,CONTROLLER:PLAINTEXT", "KAFKA_SSL_CLIENT_AUTH=required",
		"KAFKA_SSL_KEYSTORE_FILENAME=node.jks", "KAFKA_SSL_KEYSTORE_CREDENTIALS=store", "KAFKA_SSL_KEY_CREDENTIALS=key",
		"KAFKA_SSL_TRUSTSTORE_FILENAME=ca.jks", "KAFKA_SSL_TRUSTSTORE_CREDENTIALS=trust",
	} {
		args = append(args, "--env", variable)
	}
	h.Podman(append(args, image)...)
	h.awaitReady("kafka")
	health := h.Podman("exec", "kafka", "klamm", "cluster", "health", "--json", "-b", "kafka:9092", "--command-config", "/etc/kafka/secrets/client.properties")
	check.Contains(t, health, clusterID)
}
