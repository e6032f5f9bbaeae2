package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
)

// inEmptyHome gives a test its own profiles and working directory, with these files.
func inEmptyHome(t *testing.T, files map[string]string) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", dir)
	t.Setenv("XDG_CONFIG_HOME", dir)
	for _, name := range []string{cli.ServerVariable, cli.CommandConfigVariable, cli.ProfileVariable, cli.UserVariable, cli.PasswordVariable, "KAFKA_OPTS"} {
		unsetenv(t, name)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func unsetenv(t *testing.T, name string) {
	t.Setenv(name, "") // which restores it after the test
	os.Unsetenv(name)
}

// loginOf returns the login of a command line that needs no connection to choose it, or the error.
func loginOf(t *testing.T, line string) string {
	t.Helper()
	var flags cli.ClusterFlags
	cmd := &cobra.Command{}
	cmd.SetErr(io.Discard)
	flags.Register(cmd)
	cmd.Flags().StringSlice("bootstrap-controller", nil, "as the console's flag, which does not name the cluster")
	if err := cmd.ParseFlags(strings.Fields(line)); err != nil {
		t.Fatal(err)
	}
	cfg, err := flags.Config(cmd)
	if err != nil {
		return err.Error()
	}
	p := cfg.Properties
	return strings.Join([]string{cfg.Servers[0], p["security.protocol"], p["sasl.mechanism"], p["sasl.username"] + ":" + p["sasl.password"], p["sasl.jaas.config"]}, " ")
}

const kcatFile = "# kcat\nmetadata.broker.list=kcat:1\n\nsecurity.protocol=sasl_ssl\nsasl.mechanisms=PLAIN\nsasl.username=ann\nsasl.password=a\\u\\  \nssl.ca.location=probe\n"

func TestLoginComesFromFlagsFilesAndVariables(t *testing.T) {
	const both, jaas = " --security-protocol sasl_ssl --sasl-mechanism plain", `org.apache.kafka.common.security.plain.PlainLoginModule required username='k' password='a\\b';`
	inEmptyHome(t, map[string]string{
		"kcat": kcatFile, "windows": "\ufeff" + strings.ReplaceAll(kcatFile, "\n", "\r\n"),
		"java":     "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=unused\nsasl.jaas.config=" + strings.Replace(jaas, " user", " \\\n  user", 1),
		"template": "security.protocol=SASL_SSL\nsasl.username={{ CLUSTER_API_KEY }}", "tls": "security.protocol=SSL", "crl": "security.protocol=SSL\nssl.crl.location=x",
		"bare": "security.protocol=SASL_SSL", "half": "security.protocol=SSL\nssl.key.pem=x", "unused": "sasl.mechanism=AWS_MSK_IAM\nssl.crl.location=x",
		"user": "sasl.username=ann\nenable.ssl.certificate.verification=0", "plain": "sasl.username=ann\nsasl.password=a\nsasl.mechanism=PLAIN",
		"escaped":  "bootstrap.servers=java\\:1\nmetadata.broker.list=other:1",
		"password": "\ufeff\r\n s \r\n\r\n", "utf16": "\xff\xfes\x00", "lines": "a\nb\n",
	})
	for _, c := range []struct{ user, password, line, want string }{
		{line: "--command-config kcat", want: `kcat:1 sasl_ssl PLAIN ann:a\u\ `},
		{line: "--command-config windows", want: `kcat:1 sasl_ssl PLAIN ann:a\u\ `},
		{line: "--command-config java", want: `username='k' password='a\b';`},
		{line: "--command-config user", want: "localhost:9092 PLAINTEXT "},
		{line: "--command-config plain", want: "localhost:9092 PLAINTEXT "},
		{line: "--command-config escaped", want: "java:1 "},
		{line: "--command-config template", want: "sasl.username is still the placeholder"},
		{line: "--command-config crl", want: "ssl.crl.location needs OpenSSL"},
		{line: "--command-config bare", want: "SASL_SSL needs a login; pass --username"},
		{line: "--command-config half", want: "needs both ssl.certificate.location and ssl.key.location"},
		{line: "--command-config unused", want: "localhost:9092  AWS"},
		{user: "bob", password: "b", line: both, want: "SASL_SSL PLAIN bob:b "},
		{user: "bob", password: "b", line: "--command-config kcat", want: `ann:a\u\ `},
		{user: "bob", password: "b", line: "--command-config tls", want: "SSL  : "},
		{user: "bob", password: "b", line: "--username eve" + both, want: "eve needs a password, and there is no terminal"},
		{password: "e", line: "--username eve --command-config java", want: "SASL_SSL PLAIN eve:e "},
		{password: "e", line: "--username eve --command-config tls --sasl-mechanism plain", want: "SASL_SSL PLAIN eve:e "},
		{line: "--username eve --command-config kcat", want: "eve needs a password"},
		{password: "e", line: "--username eve --password-file password" + both, want: "eve: s  "},
		{line: "--username eve --password-file utf16", want: "UTF-16"},
		{line: "--username eve --password-file lines", want: "must have one line"},
		{line: "--password x", want: "belong to --username"},
		{line: "--username eve --security-protocol SSL", want: "a login needs"},
		{line: "--sasl-mechanism scram", want: "expected PLAIN, SCRAM-SHA-256"},
		{line: "--tls-ca lines", want: "lines has no PEM"},
	} {
		t.Setenv(cli.UserVariable, c.user)
		t.Setenv(cli.PasswordVariable, c.password)
		if got := loginOf(t, c.line); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestProfileIsCheckedBeforeItIsSaved(t *testing.T) {
	inEmptyHome(t, nil)
	for setting, want := range map[string]string{
		"security.protocol=SASL-SSL": "expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", "sasl.mechanisms=SCRAM": "SCRAM-SHA-512", "sasl.jaas.config=x": "sasl.jaas.config is invalid",
		"ssl.ca.location=missing.pem": "missing.pem", "schema.registry.url=registry:8081": "http://HOST:PORT", "enable.ssl.certificate.verification=no": "true or false",
	} {
		expectOutput(t, []string{"profile", "set", "v", "bootstrap.servers=v:1", setting}, 2, want)
	}
	expectOutput(t, []string{"profile", "show", "v"}, 2, "there is no profile")
	expectOutput(t, []string{"profile", "set", "v", "bootstrap.servers=v:1", "security.protocol=SASL_SSL"}, 0, "cannot be used as it is", "needs a login")
}

func TestDefaultProfileAppliesOnlyIfNothingNamesACluster(t *testing.T) {
	inEmptyHome(t, map[string]string{"kcat": kcatFile, "empty": ""})
	expectOutput(t, []string{"profile", "set", "prod", "--from", "kcat"}, 0, "saved")
	expectOutput(t, []string{"profile", "use", "prd"}, 2, "there is no profile")
	expectOutput(t, []string{"profile", "use", "prod"}, 0, "using profile prod")
	expectOutput(t, []string{"profile", "show"}, 0, "prod (the default)", "ann", "[hidden]")
	expect := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect(clusterOf(t, ""), "Cluster kcat:1 (profile prod)\n")
	expect(loginOf(t, ""), `ann:a\u\ `)
	expect(loginOf(t, "--bootstrap-controller controller:1"), "kcat:1 ")
	expect(loginOf(t, "-b other:1"), "other:1   : ")
	expect(loginOf(t, "--command-config empty"), "localhost:9092   : ")
	t.Setenv(cli.ServerVariable, "env:1")
	expect(loginOf(t, ""), "env:1   : ")
	expect(loginOf(t, "--bootstrap-controller controller:1"), "env:1   : ")
	expectOutput(t, []string{"profile", "use", "prod"}, 0, cli.ServerVariable+" is set")
	t.Setenv(cli.ServerVariable, "")
	expect(loginOf(t, ""), cli.ServerVariable+" is empty")
	unsetenv(t, cli.ServerVariable)
	expect(loginOf(t, "--command-config="), "--command-config is empty")
	t.Setenv(cli.ServerVariable, "")
	expectOutput(t, []string{"profile", "use", "--none"}, 0)
	expect(loginOf(t, ""), "localhost:9092")
	expectOutput(t, []string{"profile", "use", "prod"}, 0)
	expectOutput(t, []string{"profile", "delete", "prod", "-y"}, 0)
	expect(loginOf(t, ""), "localhost:9092")
}

func TestChangeOfAProfileTakesEffectOrIsRefused(t *testing.T) {
	inEmptyHome(t, map[string]string{"ca": "-----BEGIN", "password": "secret"})
	set := func(line string, code int, want ...string) map[string]string {
		t.Helper()
		expectOutput(t, strings.Fields("profile set p "+line), code, want...)
		values, _ := config.ReadVerbatim(profileFile(t, "p"))
		return values
	}
	expectOutput(t, []string{"profile", "set", "p", "bootstrap.servers=p:1", "ssl.truststore.location=ca", `sasl.jaas.config=M required username="a" password="b";`}, 0)
	set("sasl.password=new", 2, "no effect beside sasl.jaas.config")
	set("ssl.ca.location=ca ssl.truststore.location=ca", 2, "no effect beside ssl.truststore.location")
	if got := set("ssl.ca.location=ca enable.ssl.certificate.verification=false", 0); got["ssl.truststore.location"] != "" {
		t.Errorf("the trust store still wins: %q", got)
	}
	if got := set("--tls-ca ca", 0); got["enable.ssl.certificate.verification"] != "" {
		t.Errorf("any certificate is still trusted: %q", got)
	}
	set("--username ann sasl.password=new", 0)
	if got := set("--username ann", 0, "no terminal, so the saved password of ann stays"); got["sasl.password"] != "new" {
		t.Errorf("got %q", got)
	}
}
