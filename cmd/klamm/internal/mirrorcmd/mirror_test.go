package mirrorcmd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func TestSourceTakesNoAddressOrLoginFromTheEnvironment(t *testing.T) {
	t.Setenv(cli.ServerVariable, "localhost:1")
	t.Setenv(cli.UserVariable, "admin")
	t.Setenv(cli.PasswordVariable, "secret")
	file := filepath.Join(t.TempDir(), "old.properties")
	for content, valid := range map[string]bool{"client.id=a": false, "bootstrap.servers=localhost:2": true} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := (&sourceFlags{sourceFile: file}).sourceConfig(newMirrorVerifyCommand())
		if (err == nil) != valid || len(cfg.Properties) != 1 {
			t.Errorf("%s: %+v, %v", content, cfg, err)
		}
	}
}
