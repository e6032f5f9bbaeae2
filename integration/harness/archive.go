//go:build integration

package harness

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

// Unpacked returns a cached directory with the contents of a tar archive. The pin file has the
// archive's SHA-256 and its URL.
func Unpacked(t *testing.T, pin string) string {
	t.Helper()
	dir, pin := filepath.Split(pin)
	archive := &Language{dir: "archive", pins: []string{pin}, install: func(t *testing.T, from, to string) {
		text := check.ReadFile(t, filepath.Join(from, pin))
		want, url, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
		path := filepath.Join(t.TempDir(), "archive")
		if sum, err := download(url, path); err != nil || sum != want {
			t.Fatalf("download %s: SHA-256 %s, want %s: %v", url, sum, want, err)
		}
		check.NoError(t, os.MkdirAll(to, 0o755))
		command(t, exec.Command("tar", "-xf", path, "-C", to), "apt-get install tar")
	}}
	return archive.installed(t, dir)
}

func download(url, path string) (sum string, err error) {
	resp, err := http.Get(url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %s", resp.Status)
	}
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%x", sha256.Sum256(data)), os.WriteFile(path, data, 0o644)
}
