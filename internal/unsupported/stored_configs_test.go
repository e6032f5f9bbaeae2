package unsupported

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// guardsOf returns the guards of broker 1. The settings are separated by spaces, and a stored one
// that begins with "1:" is the broker's own.
func guardsOf(t *testing.T, find func(*metadata.Image, *config.Config) []Use, stored, file string) (text string) {
	t.Helper()
	delta := metadata.NewDelta(metadata.Empty())
	for setting := range strings.FieldsSeq(stored) {
		setting, isOwn := strings.CutPrefix(setting, "1:")
		key, value, _ := strings.Cut(setting, "=")
		rec := &record.Config{ResourceType: metadata.ResourceBroker, Name: key, Value: &value}
		if isOwn {
			rec.ResourceName = "1"
		}
		if err := delta.Replay(rec); err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := config.Load("", nil, strings.Fields("process.roles=broker node.id=1 controller.quorum.voters=2@localhost:9093 controller.listener.names=CONTROLLER "+file))
	if err != nil {
		t.Fatal(err)
	}
	for _, use := range find(delta.Apply(1, 1, 0), cfg) {
		if use.Guard {
			text += use.String()
		}
	}
	return text
}

func TestGuardOfARetentionNamesOnlyTheWaysThatWork(t *testing.T) {
	for _, test := range []struct{ stored, file, want string }{
		{"log.retention.hours=-1", "", "config set brokers log.retention.ms=-1 --bootstrap-controller HOST:PORT, or put log.retention.ms=-1 into"},
		{"1:log.retention.hours=-1 log.retention.ms=5", "", "config set brokers/1 log.retention.ms=-1 --bootstrap-controller HOST:PORT. To accept"},
		{"log.cleaner.enable=false", "", "To keep them, put log.cleaner.enable=false into"},
		{"log.retention.hours=-1", "klamm.allow.unsupported=log.retention.hours", ""},
	} {
		if got := guardsOf(t, InMetadata, test.stored, test.file); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.stored, got, test.want)
		}
	}
}

func TestOnlyTheMoveFromKafkaStopsAtARetentionThatKafkaMayHaveRejected(t *testing.T) {
	const stored = "log.roll.ms=0 log.retention.ms=60000"
	if got := guardsOf(t, InMigration, stored, ""); !strings.Contains(got, "klamm would apply log.retention.ms=60000") {
		t.Errorf("a migration has the guards %q", got)
	}
	if guardsOf(t, AtFirstStart, stored, "") == "" || guardsOf(t, AtFirstStart, "num.io.threads=32 log.retention.ms=60000", "") != "" {
		t.Error("a first start must stop at a certain rejection, and at no other")
	}
	if got := guardsOf(t, InMetadata, stored, ""); got != "" {
		t.Errorf("a later start has the guards %q", got)
	}
}
