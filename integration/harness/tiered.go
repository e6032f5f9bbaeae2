//go:build integration

package harness

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/tiertest"
)

// withTier adds a store below dir to a node's settings in the tiered profile, unless they have one.
func withTier(t *testing.T, kind Kind, dir string, settings []string) []string {
	t.Helper()
	if !tiertest.InProfile() || slices.Contains(settings, "remote.log.storage.system.enable=true") {
		return settings
	}
	if kind.orDefault() != Klamm {
		t.Skip("the tiered profile has no Kafka nodes")
	}
	return slices.Concat(tiertest.Settings(t, filepath.Join(dir, "bucket")), settings)
}

// allowCompaction ends the tiering that the profile has started, if topic configs turn compaction on.
func allowCompaction(configs []string) []string {
	if tiertest.InProfile() && slices.ContainsFunc(configs, func(c string) bool {
		return strings.HasPrefix(c, "cleanup.policy=") && strings.Contains(c, "compact")
	}) {
		return slices.Concat(configs, tiertest.Off)
	}
	return configs
}
