//go:build integration

package operations

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/metadata/inspect"
)

// bundle runs debug bundle, and returns the archive's files with the profiles decompressed.
func (s shell) bundle(code int, flags string, parts ...string) map[string]string {
	t := s.T
	t.Helper()
	path := filepath.Join(t.TempDir(), "bundle.tar.gz")
	s.expect(code, "debug bundle -o "+path+" "+flags, append(parts, "wrote "+path)...)
	info, err := os.Stat(path)
	check.NoError(t, err)
	check.Equal(t, "the bundle's mode", info.Mode(), 0o600)
	unzip := func(r io.Reader) io.Reader {
		plain, err := gzip.NewReader(r)
		check.NoError(t, err)
		return plain
	}
	files := make(map[string]string)
	for archive := tar.NewReader(unzip(bytes.NewReader(check.ReadFile(t, path)))); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return files
		}
		check.NoError(t, err)
		var file io.Reader = archive
		if strings.HasSuffix(header.Name, ".pprof") {
			file = unzip(file)
		}
		data, err := io.ReadAll(file)
		check.NoError(t, err)
		files[strings.TrimPrefix(header.Name, "klamm-bundle/")] = string(data)
	}
}

// expectNone fails if a file has one of the secrets as text, in hexadecimal or in Base64.
func expectNone(t *testing.T, files map[string]string, secrets ...string) {
	t.Helper()
	for _, secret := range secrets {
		forms := []string{secret, hex.EncodeToString([]byte(secret))}
		for skip := range 3 { // Base64 depends on the position
			rest := []byte(secret[skip:])
			forms = append(forms, base64.StdEncoding.EncodeToString(rest[:len(rest)/3*3]))
		}
		for name, text := range files {
			for _, form := range forms {
				if at := strings.Index(text, form); at >= 0 {
					t.Errorf("%s has %q: %.300q", name, secret, text[max(0, at-100):])
				}
			}
		}
	}
}

func TestBundleHasNoSecretsOrRecords(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "ignored: unknown key")
	const planted = "Planted0Text"
	security, port := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256"), harness.FreePort(t)
	n := security.Start(grouptest.Settings(append([]string{
		"offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1",
		"klamm.metrics.listener=localhost:" + port, "klamm.metrics.pprof.enable=true",
		"klamm.metrics.security.protocol=SSL", "listener.name.metrics.ssl.client.auth=required",
		"delegation.token.secret.key=" + planted, "plugin.api.key=" + planted, "# formerly " + planted,
		"plugin.password=broken\n" + planted,
		"sasl.oauthbearer.token.endpoint.url=https://klamm:" + planted + "@localhost:" + port + "/?key=" + planted,
	}, harness.Authorizer...)...)...)
	w := n.World(security.Options("admin")...)
	s := newShell(w).as(security.CommandConfig("admin", harness.Password("admin")))
	s.expect(0, "topic create orders")
	s.typing(strings.ReplaceAll(`{"key":"X","value":"X","headers":[{"key":"X","value":"X"}]}`, "X", planted)).expect(0, "topic produce orders --input json")
	s.expect(0, "topic consume orders -g billing -n 1", planted)
	s.typing(planted).expect(0, "user set carol")
	s.expect(0, "config set brokers/1 listener.name.other.ssl.key.password="+planted)
	token := decode[admin.Token](s, "token create")
	hmac, err := base64.StdEncoding.DecodeString(token.HMAC)
	check.NoError(t, err)
	key := regexp.MustCompile(`PRIVATE KEY-----\n(.*)`).FindSubmatch(check.ReadFile(t, security.KeyStore))[1]
	secrets := []string{planted, string(hmac), string(key), harness.Password("admin"), harness.Password(harness.NodeUser)}
	img, err := inspect.Load(n.Data(), inspect.At{})
	check.NoError(t, err)
	for c := range img.ScramCredentials() {
		secrets = append(secrets, string(c.Salt), string(c.StoredKey), string(c.ServerKey))
	}
	expect := func(files, want map[string]string) {
		t.Helper()
		expectNone(t, files, secrets...)
		for name, text := range want {
			if !strings.Contains(files[name], text) {
				t.Errorf("%s lacks %q: %s", name, text, check.Clip(files[name]))
			}
		}
	}

	log := filepath.Join(t.TempDir(), "out")
	check.WriteFile(t, log, "+ export KAFKA_SSL_KEY_PASSWORD="+planted+"\n"+n.Log())
	local := "-c " + n.Config() + " --log " + log + " --override ssl.key.password=" + planted
	metrics, dir := "--cpu-profile 0s --metrics https://localhost:"+port+" --ca-file "+security.TrustStore, "metrics/localhost-"+port+"/"
	withVariables := s
	withVariables.env = append([]string{"KAFKA_SSL_KEYSTORE_PASSWORD=" + planted, "OTHER=" + planted}, s.env...)
	expect(withVariables.bundle(0, local+" "+metrics+" --cert-file "+security.KeyStore), map[string]string{
		"cluster/health.json": harness.ClusterID, "cluster/groups.json": "billing", "cluster/rebalances.jsonl": "billing",
		"cluster/configs.txt": "node.id=1", "cluster/metadata.txt": "carol", "cluster/metadata-log.txt": "orders",
		"node/config.txt": "environment: ssl.keystore.password=[hidden]", "logs/1-out.txt": "serving metrics",
		dir + "metrics.prom": "klamm_ready", dir + "goroutines.txt": "telemetry", dir + "heap.pprof": "inuse_space",
	})
	// Unlike a broker, a controller sends the metadata with its secrets.
	expect(s.bundle(1, "--bootstrap-controller "+n.Controller+" "+metrics, "the profiles need a client certificate"),
		map[string]string{"cluster/metadata.txt": "carol", "cluster/metadata-log.txt": "ssl.key.password"})

	n.Kill()
	expect(s.bundle(1, local+" --log "+n.Segments("orders", 0)[0], "cluster/health.json", "may hold records"), map[string]string{
		"manifest.json": "refused", "node/files.txt": "orders-0/00000000000000000000.log", "node/storage.json": harness.ClusterID,
		"node/metadata.txt": "carol", "node/metadata-log.txt": "ssl.key.password", "node/quorum.txt": "running: false",
	})
	s.expect(1, "debug bundle -o "+n.Config(), "file exists")
	n.Configure("num.partitions=1 ssl.key.password=" + planted)
	expect(s.bundle(1, local), map[string]string{"node/config.txt": "num.partitions=1 ", "manifest.json": "num.partitions"})
}

func TestBundleHasTheRemoteStatus(t *testing.T) {
	t.Parallel()
	bucket := t.TempDir()
	s := newShell(harness.Start(t, backupTo(bucket)...).World())
	check.Contains(t, s.bundle(0, "--timeout 1m")["cluster/remote.json"], "file://"+bucket)
}
