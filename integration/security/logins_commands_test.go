//go:build integration

package security

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// klamm runs a command with its own profiles and with variables, and checks its exit code and its output.
func (s *site) klamm(variables []string, input, line string, code int, texts ...string) string {
	s.t.Helper()
	words := slices.Concat(s.env(), []string{"XDG_CONFIG_HOME=" + s.dir}, variables, []string{harness.Binary(s.t)}, strings.Fields(line))
	cmd := exec.CommandContext(s.Within(), words[0], words[1:]...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || strings.Contains(string(out), "S3cret") {
		s.t.Fatalf("klamm %s: %v, want exit code %d and no secret:\n%s", line, err, code, out)
	}
	check.ContainsWords(s.t, string(out), texts...)
	return string(out)
}

func TestCommandsReadTheFilesOfKcat(t *testing.T) {
	t.Parallel()
	s, kcat := startSite(t, siteOptions{}), harness.Need(t, "kcat", "apt-get install kcat")
	s.kdc.kinit("alice")
	write := func(properties map[string]string) string {
		var text strings.Builder
		for key, value := range properties {
			fmt.Fprintf(&text, "%s=%s\r\n", strings.Replace(key, "sasl.mechanism", "sasl.mechanisms", 1), value)
		}
		return certstest.WriteFile(t, s.file("kcat.conf"), []byte(text.String()))
	}
	both := func(properties map[string]string) {
		t.Helper()
		file := write(properties)
		s.klamm(nil, "", "broker list --command-config "+file, 0)
		if properties["sasl.oauthbearer.method"] == "" { // Debian builds librdkafka without OIDC
			check.Output(t, "", append(s.env(), kcat, "-F", file, "-L", "-m", "60")...)
		}
		s.klamm(nil, "", "profile set copy --from "+file, 0)
		s.klamm(nil, "", "broker list --profile copy", 0)
		s.klamm(nil, "", "profile show copy", 0)
		s.klamm(nil, "", "profile delete copy --yes", 0)
	}
	for _, a := range append(attempts(mechanisms...), attempt{unsigned, oauth}) {
		both(s.librdkafka(a))
	}

	const awkward = `a\tb "c" #=\`
	s.klamm(nil, awkward, "user set carol --command-config "+write(s.librdkafka(attempt{listener: mutualTLS})), 0)
	carol := s.librdkafka(attempt{saslSSL, scram512})
	carol["sasl.username"], carol["sasl.password"] = "carol", awkward
	s.Await("carol's credential", func() bool {
		_, err := check.TryOutput(t, "", append(s.env(), kcat, "-F", write(carol), "-L", "-m", "2")...)
		return err == nil
	})
	both(carol)
	delete(carol, "ssl.ca.location")
	s.klamm(nil, "", "broker list --command-config "+write(carol), 1, "certificate")
	carol["enable.ssl.certificate.verification"] = "false"
	both(carol)

	keytab := s.librdkafka(attempt{saslSSL, gssapi})
	keytab["sasl.kerberos.keytab"], keytab["sasl.kerberos.principal"] = s.kdc.keytab("alice"), "alice@"+realm
	s.klamm([]string{"KRB5CCNAME=" + s.file("none")}, "", "broker list --command-config "+write(keytab), 0)
}

func TestUserNameAndPasswordAreEnough(t *testing.T) {
	t.Parallel()
	s := startSite(t, siteOptions{})
	withPassword := []string{"KLAMM_PASSWORD=" + password}
	unencrypted, encrypted := "broker list -b "+s.addresses[saslPlaintext], "broker list -b "+s.addresses[saslSSL]
	trusted := []string{"KLAMM_PASSWORD=" + password, "SSL_CERT_FILE=" + s.file("ca.pem")}
	s.klamm(withPassword, "", unencrypted+" --username alice", 0)
	s.klamm(append(trusted, "KLAMM_USERNAME=alice"), "", encrypted, 0)
	s.klamm(nil, "", unencrypted+" --username alice --password "+password, 0, "list of processes")
	s.klamm([]string{"KLAMM_PASSWORD=wrong"}, "", encrypted+" --username alice --tls-ca "+s.file("ca.pem"), 1, "check the user name and the password")
	s.klamm(withPassword, "", encrypted+" --username alice", 1, "--tls-ca")
	s.klamm(withPassword, "", unencrypted+" --username alice --tls-ca "+s.file("ca.pem"), 1, "the password was not sent")

	// bob has a password only for PLAIN.
	s.klamm(trusted, "", encrypted+" --username bob", 0)
	s.klamm(withPassword, "", unencrypted+" --username bob", 1, "PLAIN would send the password unencrypted")
	s.klamm(withPassword, "", unencrypted+" --username bob --security-protocol SASL_PLAINTEXT", 1, "PLAIN would send")
	s.klamm(withPassword, "", unencrypted+" --username bob --sasl-mechanism PLAIN", 1, "the password was not sent")
	s.klamm(withPassword, "", unencrypted+" --username bob --sasl-mechanism PLAIN --security-protocol SASL_PLAINTEXT", 0)

	file := certstest.WriteFile(t, s.file("password"), []byte(password+"\n"))
	s.klamm(nil, "", fmt.Sprintf("profile set prod bootstrap.servers=%s --username alice --password-file %s --tls-ca %s", s.addresses[saslSSL], file, s.file("ca.pem")), 0)
	s.klamm(nil, "", "profile use prod", 0)
	s.klamm(nil, "", "topic create t", 0)
	s.klamm(nil, "n\n", "topic delete t", 1, "Cluster "+s.addresses[saslSSL]+" (profile prod)")
}

func TestListenerWithoutALoginIsReported(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "after an invalid request")
	cmd := check.Command(t, "env", "KLAMM_USERNAME=alice", "KLAMM_PASSWORD=a", harness.Binary(t), "broker", "list", "-b", harness.Start(t).Address)
	out, err := cmd.CombinedOutput()
	check.NoError(t, err)
	check.Contains(t, string(out), "the listener takes no login")
}
