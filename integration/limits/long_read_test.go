//go:build integration

package limits

import (
	"testing"
	"time"

	klammadmin "github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/metadata/inspect"
)

// A large cluster's metadata takes longer to read than a client's timeout.
func TestMetadataReadOutlastsTheTimeout(t *testing.T) {
	t.Parallel()
	const timeout = 5 * time.Second
	c, err := klammadmin.New(klammadmin.Config{Servers: []string{harness.Start(t).Address}, Timeout: timeout})
	check.NoError(t, err)
	defer c.Close()
	check.NoError(t, c.ReadMetadataLog(t.Context(), func(src inspect.Source) error {
		time.Sleep(timeout)
		img, err := inspect.ReadImage(src, inspect.At{})
		if err == nil && img.Count().Active != 1 {
			t.Errorf("the metadata has %+v, want one active broker", img.Count())
		}
		return err
	}))
}
