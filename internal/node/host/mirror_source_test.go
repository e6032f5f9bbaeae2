package host

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestMirrorSourceFollowsItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sources := mirrorSources{dir: t.TempDir()}
		path := filepath.Join(sources.dir, "old.properties")
		for _, step := range []struct{ text, want string }{
			{"", "no such file"},
			{"client.id=x\n", "has no bootstrap.servers"},
			{"\ufeffbootstrap.servers = a:1, SSL://b:2\r\n", "a:1 b:2"},
			{"bootstrap.servers=a:1\nsecurity.protocol=other\n", "security.protocol"},
			{"bootstrap.servers=c:3\n", "c:3"},
		} {
			if step.text != "" {
				if err := os.WriteFile(path, []byte(step.text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(sourceRecheck)
			source, err := sources.open("old")
			got := strings.Join(source.Bootstrap, " ")
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, step.want) {
				t.Errorf("%q: got %q, want %q", step.text, got, step.want)
			}
		}
	})
}

func TestMirrorSourceFindsItsCABesideItsFile(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		t.Fatal(err)
	}
	sources := mirrorSources{dir: t.TempDir()}
	for name, content := range map[string][]byte{
		"ca.pem":         pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca}),
		"old.properties": []byte("bootstrap.servers=a:1\nsecurity.protocol=SSL\nssl.ca.location=ca.pem\n"),
	} {
		if err := os.WriteFile(filepath.Join(sources.dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := sources.open("old"); err != nil {
		t.Error(err)
	}
}
