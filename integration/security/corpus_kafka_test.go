//go:build integration

package security

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

var rewrite = flag.Bool("rewrite", false, "replace the corpus and the recorded verdicts")

// kerberosCorpus holds the krb5.conf files, which the package's own tests compare.
const kerberosCorpus = "../../internal/security/sasl/kerberos/testdata"

func TestKafkaJudgesCredentials(t *testing.T) {
	harness.Soak(t)
	harness.Need(t, "openssl", "apt-get install openssl")
	classPath := harness.JavaClassPath(t, "testdata/credentials/pom.xml", "Corpus.java", "Chains.java", "Stores.java", "KeySets.java", "Judge.java")
	java := func(dir string, args ...string) string {
		t.Helper()
		var stderr strings.Builder
		cmd := check.Command(t, "java", append([]string{
			"-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", classPath,
			"--add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED", "--add-opens=java.security.jgss/sun.security.krb5.internal.crypto=ALL-UNNAMED",
		}, args...)...)
		cmd.Dir, cmd.Stderr = dir, &stderr
		out, err := cmd.Output()
		if t.Log(stderr.String()); err != nil {
			t.Fatal(err)
		}
		return string(out)
	}

	fresh := t.TempDir()
	java(fresh, "Corpus", ".")
	if *rewrite {
		check.NoError(t, os.RemoveAll(corpus))
		check.NoError(t, os.CopyFS(corpus, os.DirFS(fresh)))
	}
	for _, dir := range []string{corpus, kerberosCorpus} {
		path, verdicts := filepath.Join(dir, verdictsFile), java(dir, "Judge")
		if *rewrite {
			check.WriteFile(t, path, verdicts)
		}
		if recorded := string(check.ReadFile(t, path)); verdicts != recorded {
			t.Errorf("Kafka's verdicts differ from %s:\n%s", path, verdicts)
		}
	}
	compareVerdicts(t, fresh, java(fresh, "Judge"))
}
