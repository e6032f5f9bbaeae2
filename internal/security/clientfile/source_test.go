package clientfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPathsOfASourceAreResolvedBesideItsFile(t *testing.T) {
	const providers = `config.providers=file,dir
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
`
	dir := t.TempDir()
	t.Chdir(t.TempDir())
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("both.pem", "")
	write(filepath.Join(dir, "both.pem"), "")
	write(filepath.Join(dir, "secrets"), "password=s3cret")
	for _, tt := range []struct{ key, value, want string }{
		{CAKey, "ca.pem", "DIR/ca.pem"},
		{CAKey, "both.pem", "both.pem"},
		{CAKey, "/etc/ca.pem", "/etc/ca.pem"},
		{CAKey, "probe", "probe"},
		{"ssl.keystore.location", "keys/a.p12 ", "DIR/keys/a.p12"},
		{"sasl.oauthbearer.assertion.file", "jwt", "DIR/jwt"},
		{"sasl.kerberos.keytab", "FILE:a.keytab", "FILE:DIR/a.keytab"},
		{JAASKey, `Krb5 required keyTab="a.keytab";`, `Krb5 required keyTab="DIR/a.keytab";`},
		{JAASKey, `Krb5 required ticketCache="KCM:0";`, `Krb5 required ticketCache="KCM:0";`},
		{PasswordKey, "${file:secrets:password}", "s3cret"},
		{PasswordKey, "${dir:.:secrets}", "password=s3cret"},
	} {
		path := filepath.Join(dir, "old.properties")
		write(path, providers+tt.key+"="+tt.value)
		settings, _, err := ReadSource(path, nil)
		if got := strings.ReplaceAll(settings[tt.key], dir, "DIR"); err != nil || got != tt.want {
			t.Errorf("%s=%s: got %q and the error %v, want %q", tt.key, tt.value, got, err, tt.want)
		}
	}
}
