//go:build integration

package install

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

func TestImageIsAValidOCILayout(t *testing.T) {
	harness.Soak(t)
	dir := t.TempDir()
	check.Output(t, "", "tar", "-C", dir, "-xf", artifact(".oci.tar"))
	index, err := layout.ImageIndexFromPath(dir)
	check.NoError(t, err)
	check.NoError(t, validate.Index(index))
}

func TestImageTrustsPublicCAs(t *testing.T) {
	harness.Soak(t)
	bundle := harness.UnpackImage(t, artifact(".oci.tar")).Root + "/etc/ssl/certs/ca-certificates.crt" // where Go looks first
	subjects := check.Output(t, "", harness.Need(t, "openssl", "apt-get install openssl"), "storeutl", "-noout", "-text", "-certs", bundle)
	check.Contains(t, subjects, "ISRG Root X1", "Amazon Root CA 1", "DigiCert Global Root G2", "GTS Root R1")
}

func TestImageRunsWithoutVariablesAndWithoutRoot(t *testing.T) {
	e := newEngine(t)
	c := e.create(e.image.Name, []string{"kafka"}, nil)
	e.launchAll()
	c.run(e.image.Config.Healthcheck.Test[2:]...)
	c.run("topic", "create", "t", "-b", "localhost:9092")
	c.produce("localhost:9092", "t", "a")
	c.stop()
	e.launchAll()
	if got := c.run("topic", "consume", "t", "--group", "g", "--from", "start", "-n", "1", "-b", "localhost:9092"); got != "a\n" {
		t.Errorf("consumed %q", got)
	}
	info, err := os.Stat(c.path("/var/lib/kafka/data/meta.properties"))
	check.NoError(t, err)
	if owner := info.Sys().(*syscall.Stat_t).Uid; owner != 1000 {
		t.Errorf("the node ran as user %d", owner)
	}
}

func TestImageTakesTheVariablesOfApachesImage(t *testing.T) {
	e := newEngine(t)
	const clusterID = "MkU3OEVBNTcwNTJENDM2Qg"
	c := e.create(e.image.Name, []string{"kafka"}, nil,
		"CLUSTER_ID="+clusterID, "KAFKA_NODE_ID=7", "KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_HEAP_OPTS=-Xmx1G",
		"KAFKA_LISTENERS=SSL://:9092,CONTROLLER://:9093", "KAFKA_ADVERTISED_LISTENERS=SSL://kafka:9092",
		"KAFKA_INTER_BROKER_LISTENER_NAME=SSL", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER", "KAFKA_CONTROLLER_QUORUM_VOTERS=7@kafka:9093",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SSL:SSL,CONTROLLER:PLAINTEXT", "KAFKA_SSL_CLIENT_AUTH=required",
		"KAFKA_SSL_KEYSTORE_FILENAME=node.jks", "KAFKA_SSL_KEYSTORE_CREDENTIALS=store", "KAFKA_SSL_KEY_CREDENTIALS=key",
		"KAFKA_SSL_TRUSTSTORE_FILENAME=ca.jks", "KAFKA_SSL_TRUSTSTORE_CREDENTIALS=trust")
	ca := certstest.NewCA(t, "ca")
	stores := certstest.Settings(t, certstest.JKS, ca.Issue(t, "kafka", certstest.Hosts("kafka")), ca)
	client := "security.protocol=SSL\n"
	for _, s := range []struct{ key, file string }{
		{"ssl.keystore.location", "node.jks"},
		{"ssl.truststore.location", "ca.jks"},
		{"ssl.keystore.password", "store"},
		{"ssl.key.password", "key"},
		{"ssl.truststore.password", "trust"},
	} {
		path, content, value := "/etc/kafka/secrets/"+s.file, stores[s.key]+"\n", stores[s.key]
		if strings.HasSuffix(s.key, ".location") {
			store := check.ReadFile(t, stores[s.key])
			content, value = string(store), path
		}
		writeFile(t, c.path(path), content)
		client += s.key + "=" + value + "\n"
	}
	writeFile(t, c.path("/client.properties"), client)
	e.launchAll()
	if health := c.run("cluster", "health", "--json", "-b", "kafka:9092", "--command-config", "/client.properties"); !strings.Contains(health, clusterID) {
		t.Errorf("want the cluster ID %s in %s", clusterID, health)
	}
}
