package clientfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSecretsAreHidden(t *testing.T) {
	p := Properties{"schema.registry.url": "https://a:HUSH@one,https://a:HUSH@two", "sasl.username": "ann", "ssl.key.location": "/key"}
	for key := range strings.FieldsSeq(`sasl.password sasl.jaas.config ssl.key.pem ssl.key.password ssl.keystore.key basic.auth.user.info bearer.auth.token
		sasl.oauthbearer.client.secret sasl.oauthbearer.client.credentials.client.secret schema.registry.ssl.keystore.password config.providers.a.param.b unknown`) {
		p[key] = "HUSH"
	}
	if shown := p.WithoutSecrets(); strings.Contains(fmt.Sprint(shown), "HUSH") || shown["sasl.username"] != "ann" || shown["ssl.key.location"] != "/key" {
		t.Errorf("got %v", shown)
	}
}

func TestKeysOfTheRegistryAreTranslated(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"a.pem": "-----BEGIN A", "b.0": "-----BEGIN B", "README": "c"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := Properties{"schema.registry.basic.auth.credentials.source": "SASL_INHERIT", JAASKey: `M required username="a" password="b";`, "schema.registry.ssl.ca.location": dir}
	p.Unalias()
	if err := p.TranslateRegistry(); err != nil || p["basic.auth.user.info"] != "a:b" || p["schema.registry.ssl.truststore.certificates"] != "-----BEGIN A\n-----BEGIN B\n" {
		t.Errorf("got %q, %v", p, err)
	}
	for key, value := range map[string]string{"bearer.auth.credentials.source": "OAUTHBEARER", "basic.auth.user.info": "{{ KEY }}:{{ SECRET }}"} {
		if err := (Properties{key: value}).TranslateRegistry(); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: got %v", key, err)
		}
	}
}

func TestCredentialsGoOnlyToTheirRegistry(t *testing.T) {
	for _, c := range []struct{ file, flag, own, want string }{
		{file: "http://a,http://b:1", flag: "http://A:80/", want: "ann:secret"},
		{file: "http://a", flag: "http://other"},
		{file: "https://a", flag: "http://a"},
		{file: "http://a", flag: "http://a,http://other", own: "r:s"},
		{flag: "http://other"},
		{flag: "http://other", own: "r:s", want: "r:s"},
	} {
		p := Properties{"schema.registry.url": c.file, "basic.auth.credentials.source": "SASL_INHERIT", "basic.auth.user.info": c.own, UserKey: "ann", PasswordKey: "secret"}
		p.SetRegistry(c.flag)
		if err := p.TranslateRegistry(); err != nil || p["basic.auth.user.info"] != c.want || p["schema.registry.url"] != c.flag {
			t.Errorf("%+v: got %q, %v", c, p, err)
		}
	}
}
