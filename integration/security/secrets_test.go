//go:build integration

package security

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth/scram"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

const (
	secret      = "S3cretS3cret"
	salt        = "SaltSaltSalt"
	passwordKey = "listener.name.external.ssl.keystore.password"
	metadataDir = "__cluster_metadata-0"
)

// leaked returns the secrets that text contains, in any form in which klamm holds them.
func leaked(text string) (found []string) {
	stored, server := scram.SHA256.Keys([]byte(secret))
	for _, raw := range [][]byte{[]byte(secret), []byte(salt), stored, server} {
		for _, form := range []string{string(raw), base64.StdEncoding.EncodeToString(raw), fmt.Sprintf("%x", raw)} {
			if strings.Contains(text, form) {
				found = append(found, form)
			}
		}
	}
	return found
}

func expectNoLeak(t *testing.T, what, text string) {
	t.Helper()
	if found := leaked(text); len(found) > 0 {
		t.Errorf("%s shows %q:\n%.2000s", what, found, text)
	}
}

func addUser(w *harness.World, name string) {
	w.T.Helper()
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	req.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: name, Mechanism: 1, Iterations: 4096, Salt: []byte(salt), SaltedPassword: []byte(secret)}}
	if code := harness.Ask[*kmsg.AlterUserSCRAMCredentialsResponse](w, req).Results[0].ErrorCode; code != 0 {
		w.T.Fatalf("add user %q: error %d", name, code)
	}
}

func TestSecretsStayInPrivateFiles(t *testing.T) {
	t.Parallel()
	n := harness.Configured(t, harness.Klamm, harness.WithMetrics, "ssl.key.password="+secret, "metadata.log.max.record.bytes.between.snapshots=1")
	encode := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	n.Format("--add-scram", fmt.Sprintf("SCRAM-SHA-256=[name=admin,salt=%s,saltedpassword=%s]", encode(salt), encode(secret)))
	n.Restart()
	w := n.World()
	clustertest.Configure(w, kmsg.ConfigResourceTypeBrokerLogger, "1", "root=TRACE")
	clustertest.Configure(w, kmsg.ConfigResourceTypeBroker, "1", passwordKey+"="+secret)
	addUser(w, "alice")
	w.CreateOn("orders", []int32{1})
	w.Produce("orders", "a")
	for _, refused := range []struct {
		kind          kmsg.ConfigResourceType
		resource, key string
	}{
		{kmsg.ConfigResourceTypeBroker, "1", "ssl.keystore.password"},
		{kmsg.ConfigResourceTypeBroker, "1", "delegation.token.secret.key"},
		{kmsg.ConfigResourceTypeBroker, "", passwordKey},
		{kmsg.ConfigResourceTypeTopic, "orders", "sasl.jaas.config"},
	} {
		err := clustertest.TryConfigure(w, refused.kind, refused.resource, refused.key+"="+secret)
		if expectNoLeak(t, "the refusal", fmt.Sprint(err)); err == nil {
			t.Errorf("%+v was accepted", refused)
		}
	}
	w.Await("a snapshot has the password", func() bool {
		names, _ := filepath.Glob(n.Data(metadataDir, "*.checkpoint"))
		data, _ := os.ReadFile(names[len(names)-1])
		return bytes.Contains(data, []byte(secret))
	})
	series, _ := n.Metrics()
	expectNoLeak(t, "the metrics", fmt.Sprint(series))
	n.Stop()
	expectNoLeak(t, "the log", n.Log())
	checkCommands(t, n)
	checkModes(t, n)

	// A segment of Kafka or of an earlier release is closed before it gets new secrets.
	segments, _ := filepath.Glob(n.Data(metadataDir, "*.log"))
	check.NoError(t, os.Chmod(segments[len(segments)-1], 0o644))
	n.Restart()
	n.Stop()
	checkModes(t, n)
}

func checkCommands(t *testing.T, n *harness.Node) {
	segment := check.ReadFile(t, n.Data(metadataDir, "00000000000000000000.log"))
	copied := filepath.Join(t.TempDir(), "00000000000000000000.log")
	check.NoError(t, os.WriteFile(copied, segment, 0o600))
	for _, test := range []struct {
		command, shows string
		hasFlag        bool
	}{
		{"metadata dump DIR", `"salt":"REDACTED"`, true},
		{"metadata dump --json DIR", "(redacted)", true},
		{"metadata show DIR", "orders", true},
		{"metadata show DIR configs", passwordKey, false},
		{"metadata show --fields DIR", "alice", true},
		{"metadata show --json DIR", passwordKey, true},
		{"metadata history DIR config brokers/1", passwordKey, false},
		{"metadata history --json DIR user alice", "iterations", false},
		{"metadata diff DIR@1 DIR", passwordKey, false},
		{"metadata diff --fields DIR@1 DIR", passwordKey, false},
		{"metadata history --json DIR", passwordKey, false},
		{"metadata explain DIR orders/0", "leader", false},
		{"log dump --records DIR", "(redacted)", true},
		{"log dump --records " + copied, "(redacted)", true},
	} {
		args := strings.Fields(strings.ReplaceAll(test.command, "DIR", n.Data()))
		out := harness.MustRun(t, args...)
		if expectNoLeak(t, test.command, out); !strings.Contains(out, test.shows) {
			t.Errorf("%s does not show %s", test.command, test.shows)
		}
		if test.hasFlag && len(leaked(harness.MustRun(t, append(args, "--show-secrets")...))) < 2 {
			t.Errorf("%s --show-secrets does not show the password and the salt", test.command)
		}
	}
}

func checkModes(t *testing.T, n *harness.Node) {
	t.Helper()
	reference := filepath.Join(t.TempDir(), "reference") // shows the umask
	check.WriteFile(t, reference, "")
	want, _ := os.Stat(reference)
	private := 0
	err := filepath.Walk(n.Data(), func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if len(leaked(string(data))) > 0 {
			if private++; info.Mode()&0o007 != 0 {
				t.Errorf("%s holds a secret and has the mode %s", path, info.Mode())
			}
		}
		if strings.Contains(path, "orders-0") && info.Mode() != want.Mode() {
			t.Errorf("%s has the mode %s, want %s", path, info.Mode(), want.Mode())
		}
		return err
	})
	if err != nil || private < 3 {
		t.Errorf("found secrets in %d files, want a segment, a snapshot and the Raft store; error %v", private, err)
	}
}

func TestConfigurationErrorsHideSecrets(t *testing.T) {
	t.Parallel()
	n := harness.Configured(t, harness.Klamm)
	valid := check.ReadFile(t, n.Config())
	const jaas = "listeners=SASL_PLAINTEXT://localhost:0,CONTROLLER://localhost:1\nadvertised.listeners=SASL_PLAINTEXT://localhost:2\n" +
		"listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\ninter.broker.listener.name=SASL_PLAINTEXT\n" +
		"sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n" +
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
	for _, test := range []struct{ lines, command, shows string }{
		{"num.partitions=3\\\nssl.key.password=" + secret, "config check FILE", "num.partitions=3ssl.key.password[hidden]"},
		{"ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nMIIEvQIBADAN" + secret + "==", "config check FILE", "[hidden]: ignored"},
		{"MIIEvQIBADAN" + secret, "server FILE", "configuration warning"},
		{"ssl.keystore.pasword=" + secret, "config check FILE", "did you mean"},
		{`ssl.key.password=\u` + secret, "config check FILE", `\u needs four`},
		{jaas + `password="` + secret + `;`, "config check FILE", "sasl.jaas.config"},
		{jaas + `user_a "` + secret + `";`, "config check FILE", "sasl.jaas.config"},
		{"", "server FILE --override ssl.key.password:" + secret, "expected KEY=VALUE"},
		{"", "server --dev --data DIR --override ssl.key.password:" + secret, "expected KEY=VALUE"},
		{"", "server FILE --override ssl.key.password=" + secret, "ssl.key.password=..."},
		{"", "storage format -t c -c FILE --add-scram admin:" + secret, "equals sign"},
		{"", "storage format -t c -c FILE --add-scram SCRAM-SHA-256=[name=a,iterations=4096;password=" + secret + "]", "iterations"},
	} {
		file := filepath.Join(t.TempDir(), "server.properties")
		check.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "%s\n%s\n", valid, test.lines), 0o600))
		stdout, stderr, _ := harness.Run(t, strings.Fields(strings.NewReplacer("FILE", file, "DIR", t.TempDir()).Replace(test.command))...)
		if out := stdout + stderr; strings.Contains(out, secret[:4]) || !strings.Contains(out, test.shows) {
			t.Errorf("%s with %q must show %q and no secret:\n%s", test.command, test.lines, test.shows, out)
		}
	}
}
