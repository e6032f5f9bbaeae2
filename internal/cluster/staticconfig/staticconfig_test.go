package staticconfig

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func settingsOf(pairs string) map[string]string {
	settings := make(map[string]string)
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		settings[key] = value
	}
	return settings
}

// imageOf registers broker 1, broker 2 of an earlier release, and the controllers 101 and so on.
func imageOf(t *testing.T, stored, broker string, controllers ...string) *metadata.Image {
	t.Helper()
	records := []record.Record{&record.RegisterBroker{BrokerID: 1, Features: Features(settingsOf(broker))}, &record.RegisterBroker{BrokerID: 2}}
	for i, file := range controllers {
		records = append(records, &record.RegisterController{ControllerID: protocol.NodeID(101 + i), Features: Features(settingsOf(file))})
	}
	for key, value := range settingsOf(stored) {
		records = append(records, &record.Config{ResourceType: metadata.ResourceBroker, Name: key, Value: &value})
	}
	return imagetest.Delta(t, metadata.Empty(), records...).Apply(9, 1, 0)
}

func expectOne(t *testing.T, name string, got []string, want string) {
	t.Helper()
	if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func mismatchesIn(img *metadata.Image) []string {
	return Mismatches(img, Files(img, func(id protocol.NodeID) bool { return id == 101 || id == 102 }))
}

func TestMismatches(t *testing.T) {
	const shared = "default.replication.factor=3 log.retention.hours=1 authorizer.class.name=set klamm.policy.config.limits=retention.ms=1h.."
	for name, test := range map[string]struct {
		img  *metadata.Image
		want string
	}{
		"one file for all":            {imageOf(t, "", shared, shared), ""},
		"each role's own keys":        {imageOf(t, "", "log.retention.hours=1", "num.partitions=3"), ""},
		"a default in the wrong file": {imageOf(t, "", "num.partitions=1", "log.retention.hours=168"), ""},
		"synonyms":                    {imageOf(t, "", "log.retention.minutes=60", "log.retention.hours=1"), ""},
		"a dynamic config":            {imageOf(t, "log.retention.ms=5", "", "log.retention.hours=1"), ""},
		"a removed controller":        {imageOf(t, "", "", "", "", "num.partitions=3"), ""},
		"a controller's key":          {imageOf(t, "", "delete.topic.enable=false", ""), "is false on node [1], but the controllers decide it, and it is true on node [101]"},
		"a policy":                    {imageOf(t, "", "klamm.policy.topic.names=a", ""), "and it is not set on node [101]"},
		"a broker's key":              {imageOf(t, "", "", "log.retention.hours=-1"), "is -1 on node [101], but only brokers read it, and it is 7d on node [1]; remove it"},
		"a key for all nodes":         {imageOf(t, "", "authorizer.class.name=set", ""), "give all nodes the same one"},
		"controllers that differ":     {imageOf(t, "", "", "num.partitions=3", ""), "changes with the active controller"},
		"a lower stored minimum":      {imageOf(t, "min.insync.replicas=1", "min.insync.replicas=2", ""), "klamm config set brokers min.insync.replicas=2"},
		"a higher stored minimum":     {imageOf(t, "min.insync.replicas=3", "", "min.insync.replicas=2"), ""},
		"no stored minimum":           {imageOf(t, "", "", "min.insync.replicas=2"), "only brokers read it"},
	} {
		expectOne(t, name, mismatchesIn(test.img), test.want)
	}
}

func TestEachKeyIsNamedIfOnlyTheWrongRoleSetsIt(t *testing.T) {
	for _, key := range config.BrokerKeys() {
		role, setting := config.RoleOf(key.Name), key.Name+"=77"
		onBroker := mismatchesIn(imageOf(t, "min.insync.replicas=1", setting, ""))
		onController := mismatchesIn(imageOf(t, "min.insync.replicas=77", "", setting))
		if (len(onBroker) > 0) != (role == config.Controllers || role == config.AllNodes) || (len(onController) > 0) != (role == config.Brokers || role == config.AllNodes) {
			t.Errorf("%s: %q on a broker, and %q on a controller", key.Name, onBroker, onController)
		}
	}
}

func TestReviewOfABrokersFile(t *testing.T) {
	for name, test := range map[string]struct {
		img                 *metadata.Image
		file, warning, note string
	}{
		"its own key":            {metadata.Empty(), "log.retention.hours=1", "", ""},
		"before the first start": {metadata.Empty(), "min.insync.replicas=2", "a new cluster takes it from the controllers", ""},
		"a broker's session":     {metadata.Empty(), "broker.session.timeout.ms=9000", "", "turns off early fencing"},
		"the default":            {metadata.Empty(), "num.partitions=1", "", "is in this file, but"},
		"a key for all nodes":    {metadata.Empty(), "super.users=User:a", "", "both the brokers and the controllers"},
		"the controller agrees":  {imageOf(t, "", "", "num.partitions=3"), "num.partitions=3", "", "is in this file, but"},
		"the controller differs": {imageOf(t, "", "", "num.partitions=3"), "num.partitions=1", "it is 3 on node [101]", ""},
	} {
		warnings, notes := Review(test.img, &config.Config{Node: config.Node{ID: 1, IsBroker: true}, Static: settingsOf(test.file)})
		expectOne(t, name, warnings, test.warning)
		expectOne(t, name, notes, test.note)
	}
}
