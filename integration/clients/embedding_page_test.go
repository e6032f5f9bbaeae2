//go:build integration

package clients

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

func TestEmbeddingManualsTestPassesInAnotherModule(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	section := check.Section(t, "../../docs/develop/embedding.md", "Start a node in a test")
	parent := t.TempDir()
	module := filepath.Join(parent, "shop")
	check.NoError(t, os.Symlink(checkout.Path(t), filepath.Join(parent, "klamm")))
	check.NoError(t, os.Mkdir(module, 0o755))
	check.WriteFile(t, filepath.Join(module, "orders_test.go"), check.Blocks(section, "go")[0])

	stdout, stderr, err := check.Script(t, module, nil, "go mod init shop\n"+check.Blocks(section, "sh")[0])
	if err != nil {
		t.Fatalf("%v\n%s%s", err, stdout, stderr)
	}
	check.Contains(t, stdout, "PASS\nok")
}
