package bundle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/config"
)

func TestPartThatFailsOrHangsCostsOnlyItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		part := func(name string, end func() error) Part {
			return Part{name: name, collect: func(_ context.Context, w io.Writer) error {
				_, _ = io.WriteString(w, "abc")
				return end()
			}}
		}
		m, err := Write(t.Context(), io.Discard, "test", []Part{
			part("hangs", func() error { <-release; return nil }),
			part("fails", func() error { return errors.New("bad password=x") }),
			part("works", func() error { return nil }),
		}, time.Minute)
		want := []File{
			{Name: "hangs", Bytes: 3, Error: "gave up waiting: context deadline exceeded"},
			{Name: "fails", Bytes: 3, Error: "bad password=[hidden]"},
			{Name: "works", Bytes: 3},
		}
		if err != nil || !slices.Equal(m.Files, want) {
			t.Errorf("got %+v, %v", m, err)
		}
	})
}

func TestLongLogKeepsItsLastWholeLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(path, []byte("password="+strings.Repeat("x", maxPartBytes+2*sniffBytes)+"\nlast\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if f, data := Log(1, path).run(t.Context(), time.Hour); string(data) != "last\n" || f.Note == "" || f.Error != "" {
		t.Errorf("got %+v with %.50q", f, data)
	}
}

func TestSettingsAreRedacted(t *testing.T) {
	for line, want := range map[string]string{
		"listeners=A://a:1,B://b:2":                              "listeners=A://a:1,B://b:2",
		"controller.quorum.voters=1@a:1":                         "controller.quorum.voters=1@a:1",
		"leader.replication.throttled.rate=1":                    "leader.replication.throttled.rate=1",
		"listener.name.a.plain.sasl.jaas.config=x":               "listener.name.a.plain.sasl.jaas.config=[hidden]",
		"ssl.key.pasword=x":                                      "ssl.key.pasword=[hidden]",
		"config.providers.vault.param.token=x":                   "config.providers.vault.param.token=[hidden]",
		"MIIEvQIBADANBg==":                                       "[hidden]=[hidden]",
		"broker.rack=a ssl.key.password = x\ny":                  "broker.rack=a ssl.key.password =[hidden]",
		`broker.rack=a user_bob="x"`:                             `broker.rack=a user_bob="[hidden]`,
		"sasl.oauthbearer.jwks.endpoint.url=https://u:x@h/k?t=x": "sasl.oauthbearer.jwks.endpoint.url=https://[hidden]@h/k?[hidden]",
	} {
		key, value, _ := strings.Cut(line, "=")
		if got := string(redact([]byte(setting(key, value)))); got != want {
			t.Errorf("%q became %q, want %q", line, got, want)
		}
	}
}

func TestSecretsInAnyURLAreRedacted(t *testing.T) {
	const key = "sasl.oauthbearer.jwks.endpoint.url"
	for _, text := range []string{
		setting(key, "https://u:ab/HUSH@host/keys"),
		setting(key, "https://u:a HUSH@host/keys"),
		setting(key, "u:HUSH@host/keys"),
		setting("listener.name.a."+key, "https://host/keys?mail=a@b&token=HUSH"),
		`{"error":"Get \"https://u:ab/HUSH@host/keys\": refused"}`,
		`{"url":"https://host/keys?a=b\u0026token=HUSH","next":1}`,
	} {
		got := redact([]byte(text))
		if strings.Contains(string(got), "HUSH") || json.Valid([]byte(text)) && !json.Valid(got) {
			t.Errorf("%s became %s", text, got)
		}
	}
}

func TestWarningAboutAnUnknownKeyIsHidden(t *testing.T) {
	cfg, err := config.Load("", nil, []string{
		"process.roles=controller", "node.id=1", "controller.quorum.voters=1@localhost:9093",
		"listeners=CONTROLLER://localhost:9093", "controller.listener.names=CONTROLLER", "HUSH=",
	})
	if err != nil {
		t.Fatal(err)
	}
	warnings := fmt.Sprint(cfg.Warnings)
	got := string(redact([]byte(warnings)))
	if !strings.Contains(warnings, "HUSH") || strings.Contains(got, "HUSH") {
		t.Errorf("%s became %s", warnings, got)
	}
}

func FuzzRedact(f *testing.F) {
	f.Add("a://b?c KAFKA_SSL_KEY_", "\nnext")
	f.Fuzz(func(t *testing.T, before, after string) {
		const secret = "hunter2"
		got := string(redact([]byte(before + "PASSWORD=" + secret + after)))
		if strings.Contains(got, secret) && !strings.Contains(before+after, secret) {
			t.Errorf("got %q", got)
		}
	})
}
