//go:build integration

package kubernetes

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/kubetest"
	"github.com/klamm/klamm/integration/internal/miniotest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// startBucket returns an HTTPS endpoint for pods, which cannot reach MinIO on the test's loopback.
func startBucket(t *testing.T, ca *certstest.CA) string {
	identity := ca.Issue(t, "minio", certstest.Hosts(kubetest.HostIP))
	server := &http.Server{Handler: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: miniotest.Start(t).Address})}
	listener, err := tls.Listen("tcp", kubetest.HostIP+":0", &tls.Config{Certificates: []tls.Certificate{identity.TLS()}})
	check.NoError(t, err)
	served := make(chan error)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() { server.Close(); <-served })
	return "https://" + listener.Addr().String()
}

// offloaded reports whether the first record of every partition is gone from its leader's disk.
func (r *release) offloaded() bool {
	out, err := check.TryOutput(r.t, "", r.Exec("klamm-controller-0", "klamm", "remote", "status", topic, "--json")...)
	if err != nil {
		return false
	}
	var status admin.RemoteStatus
	check.NoError(r.t, json.Unmarshal([]byte(out), &status))
	return len(status.Partitions) == partitions && !slices.ContainsFunc(status.Partitions, func(p admin.RemotePartition) bool { return p.LocalStartOffset <= 0 })
}

func TestTieredStorage(t *testing.T) {
	r, ca := newRelease(t), certstest.NewCA(t, "ca")
	// A key from a file often ends in a line break.
	for name, key := range map[string]string{"bucket-keys": miniotest.SecretAccessKey + "\n", "wrong-keys": "wrong"} {
		r.Kubectl("create", "secret", "generic", name, "--from-literal=AWS_ACCESS_KEY_ID="+miniotest.AccessKeyID, "--from-literal=AWS_SECRET_ACCESS_KEY="+key)
	}
	r.Kubectl("create", "secret", "generic", "bucket-ca", "--from-literal=ca.crt="+string(certstest.TrustStore(t, certstest.PEM, ca)))
	r.Kubectl("create", "secret", "generic", "wrong-ca", "--from-literal=ca.crt=wrong")
	const bucket = "tieredStorage.url=s3://" + miniotest.Bucket
	r.apply(bucket+"/production", "tieredStorage.endpoint="+startBucket(t, ca), "tieredStorage.secretName=bucket-keys,tieredStorage.caSecretName=bucket-ca",
		`config.remote\.log\.manager\.task\.interval\.ms=1000,config.log\.retention\.check\.interval\.ms=1000`, noSettling)
	r.klamm("topic", "create", topic, "-p", fmt.Sprint(partitions), "-c", "remote.storage.enable=true", "-c", "segment.ms=3000", "-c", "local.retention.ms=1000")
	l := r.attachLoad()
	r.await("offloaded records", r.offloaded)
	// A producer's retries after a restart need its last batches on the disks.
	r.klamm("topic", "alter", topic, "-c", "local.retention.ms=-2")
	l.step("restart of each pod", func() {
		for _, pod := range r.names() {
			r.deletePods(pod)
			r.awaitHealthy(3)
		}
	})
	// The new leaders may not have removed any segment before the local retention was turned off.
	r.klamm("topic", "alter", topic, "-c", "local.retention.ms=1000")
	r.await("offloaded records", r.offloaded)
	l.finish()
	r.klammIn("klamm-controller-1", "remote", "verify", "--crc", "-c", "/mnt/shared/config/server.properties")

	r.mustRefuse("contains no PEM certificate", "tieredStorage.caSecretName=wrong-ca")
	r.mustRefuse("klamm.remote.s3.secret.access.key", "tieredStorage.secretName=wrong-keys")
	r.mustRefuse("cannot read the cluster's identity object", bucket+"/staging")
	r.mustRefuse("cannot start without tieredStorage.url", "tieredStorage.url=,tieredStorage.endpoint=,tieredStorage.secretName=,tieredStorage.caSecretName=")
	r.apply()

	visible := r.Kubectl("get", "pods,jobs,statefulsets,configmaps", "-o", "json")
	for _, source := range append(r.names(), "job/klamm-check", "job/klamm-rollout") {
		visible += r.Kubectl("logs", source)
	}
	for _, key := range []string{miniotest.AccessKeyID, miniotest.SecretAccessKey} {
		check.Equal(t, key+" in an object or a log", strings.Contains(visible, key), false)
	}
}
