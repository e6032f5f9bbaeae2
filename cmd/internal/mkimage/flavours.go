package main

import (
	"encoding/pem"
	"fmt"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/crypto/x509roots/fallback/bundle"

	"github.com/klamm/klamm/cmd/internal/metricsport"
	"github.com/klamm/klamm/cmd/internal/notices"
)

const (
	// userID and defaultClusterID are those of Apache Kafka's image.
	userID           = 1000
	defaultClusterID = "5L6g3nShT-eMCtK--X86sw"
	// writable lets group 0 write too, because OpenShift runs an image with that group and any user.
	writable = 0o775
	// scripts is the directory with the shell scripts of the image for tests.
	scripts = "deploy/image/testcontainers/"
)

// common returns the files that both images have, with the name and settings of the production image.
func common(binary, version string) *flavour {
	l := newLayer()
	l.dirs(0o755, 0, "etc", "etc/klamm", "etc/ssl", "etc/ssl/certs", "usr", "usr/bin", "usr/libexec", "var", "var/lib")
	l.link("bin", "usr/bin")
	l.dirs(0o1777, 0, "tmp")
	// A new volume takes the owner of its mount point. klamm's Compose files mount one at shared, and
	// the other places are those of other images (config/image_volumes.go).
	l.dirs(writable, userID, "var/lib/kafka", "var/lib/kafka/data", "var/lib/kafka/shared",
		"bitnami", "bitnami/kafka", "bitnami/kafka/data", "kafka", "tmp/kraft-combined-logs", "tmp/kafka-logs")
	l.file("etc/ssl/certs/ca-certificates.crt", 0o644, 0, publicCAs())
	l.file("etc/passwd", 0o644, 0, fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\nklamm:x:%d:%[1]d::/var/lib/kafka:/sbin/nologin\n", userID))
	l.file("etc/group", 0o644, 0, fmt.Appendf(nil, "root:x:0:\nklamm:x:%d:\n", userID))
	l.copy("etc/klamm/cluster.properties", 0o644, 0, "deploy/image/cluster.properties")
	l.copy("etc/klamm/standalone.properties", 0o644, 0, "deploy/image/standalone.properties")
	l.copy("usr/bin/klamm", 0o755, 0, binary)
	return &flavour{name: "localhost/klamm:latest", files: l, config: v1.Config{
		User:       fmt.Sprintf("%d:%[1]d", userID), // numeric, for Kubernetes's runAsNonRoot
		Entrypoint: []string{"/usr/bin/klamm"},
		Cmd:        []string{"container"},
		WorkingDir: "/var/lib/kafka",
		// CLUSTER_ID and KAFKA_CLUSTER_ID both take precedence over KAFKA_KRAFT_CLUSTER_ID.
		Env:          []string{"PATH=/usr/bin", "KAFKA_KLAMM_METRICS_LISTENER=" + metricsport.ImageDefault, "KAFKA_KRAFT_CLUSTER_ID=" + defaultClusterID},
		ExposedPorts: map[string]struct{}{"9092/tcp": {}, "9404/tcp": {}},
		Volumes:      map[string]struct{}{"/var/lib/kafka/data": {}},
		Healthcheck: &v1.HealthConfig{
			// One check lasts as long as a recovery advances, so the container stays "starting". A check
			// that passed instead would let a rolling restart go on. The probe limits its own requests.
			Test:        []string{"CMD", "/usr/bin/klamm", "probe", "--recovery-wait", "2m"},
			Interval:    5 * time.Second,
			Timeout:     24 * time.Hour,
			StartPeriod: time.Minute,
			Retries:     3,
		},
		Labels: map[string]string{
			"org.opencontainers.image.title":   "klamm",
			"org.opencontainers.image.version": version,
			"org.opencontainers.image.source":  "https://github.com/klamm/klamm",
		},
	}}
}

// adaptToTestcontainers adds what the Kafka modules expect of Apache's and Confluent's images. Each
// runs a shell that waits for a script, which exports the mapped port and calls the vendor's launcher.
func (f *flavour) adaptToTestcontainers(shell string) {
	// The Python and Node modules read the tag as Confluent's version, which selects KRaft.
	f.name = "localhost/klamm-testcontainers:8.0.0"
	f.config.Entrypoint, f.config.Cmd = nil, []string{"/etc/kafka/docker/run"}
	// Node's module would wait for the first health check, and under Podman for every exposed port to
	// be published. A test's data needs no volume.
	f.config.Healthcheck, f.config.ExposedPorts, f.config.Volumes = nil, nil, nil

	l := f.files
	l.dirs(0o755, 0, "usr/sbin", "etc/confluent", "etc/kafka", "etc/kafka/docker", "etc/kafka/secrets")
	l.copy("usr/libexec/imageshell", 0o755, 0, shell)
	f.linkComposePrograms("imageshell")
	for _, name := range []string{"awk", "cat", "cut", "env", "grep", "hostname", "sed", "seq", "sleep", "timeout", "wc"} {
		l.link("usr/bin/"+name, "../libexec/imageshell")
	}
	l.copy("usr/bin/kafka-storage", 0o755, 0, scripts+"kafka-storage")
	l.link("etc/kafka/kafka.properties", "../klamm/cluster.properties")
	l.copy("etc/kafka/docker/run", 0o755, 0, scripts+"launch")

	// The modules' scripts edit some of Confluent's.
	l.dirs(writable, userID, "etc/confluent/docker")
	l.link("etc/confluent/docker/run", "../../kafka/docker/run")
	l.link("etc/confluent/docker/launch", "../../kafka/docker/run")
	l.copy("etc/confluent/docker/configure", writable, userID, scripts+"configure")
	l.file("etc/confluent/docker/bash-config", writable, userID, nil)
	l.file("etc/confluent/docker/ensure", writable, userID, nil)
}

func (f *flavour) addNotices(binaries []string) {
	text, err := notices.Text(binaries...)
	f.files.errs = append(f.files.errs, err)
	f.files.dirs(0o755, 0, "usr/share", "usr/share/doc", "usr/share/doc/klamm")
	f.files.file("usr/share/doc/klamm/THIRD-PARTY-NOTICES.txt", 0o644, 0, []byte(text+notices.CABundle))
}

// publicCAs returns the CAs that Mozilla trusts for servers. It leaves out those whose trust has
// conditions, which PEM cannot express.
func publicCAs() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}
