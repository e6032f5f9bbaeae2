//go:build integration

package mirror

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/mirrortest"
)

func TestMirrorNamesTheTopicsThatThePoliciesRefuse(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{}), 1, "klamm.policy.config.limits=retention.ms=..30d")
	source := m.Source.World
	create(source, "orders", 1)
	create(source, "archive", 1, "retention.ms=-1")
	source.Produce("orders", "a")
	source.Produce("archive", "a")

	const violation = "Topic 'archive' would have retention.ms=-1"
	m.Run(0, "mirror create old $S --topics orders|archive --dry-run", "topic archive will not be copied", violation)
	m.Run(1, "mirror create old $S --topics orders|archive --yes", "does not work yet", violation)
	m.AwaitCopy("orders")
	m.Run(0, "config set brokers klamm.policy.exempt.topics=archive")
	m.AwaitCopy("archive")
	check.Equal(t, "the copied retention", configOf(m.Target, "archive", "retention.ms"), "-1")
}
