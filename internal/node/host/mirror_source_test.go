package host

import (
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
