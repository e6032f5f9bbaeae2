//go:build integration

package harness

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/libraries"
)

// Unpacked returns a cached directory with the contents of a tar archive. The pin file has the
// archive's SHA-256 and its URL.
func Unpacked(t *testing.T, pin string) string {
	t.Helper()
	dir, pin := filepath.Split(pin)
	return libraries.Cached(t, "archive", dir, []string{pin}, func(to string) {
		text := check.ReadFile(t, filepath.Join(dir, pin))
		want, url, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
		path := filepath.Join(t.TempDir(), "archive")
		if sum, err := download(url, path); err != nil || sum != want {
			t.Fatalf("download %s: SHA-256 %s, want %s: %v", url, sum, want, err)
		}
		check.NoError(t, os.MkdirAll(to, 0o755))
		check.Output(t, "", "tar", "-xf", path, "-C", to)
	})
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
