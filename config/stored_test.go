package config

import (
	"reflect"
	"strings"
	"testing"
)

// layerOf makes a layer of KEY=VALUE pairs that are separated by spaces.
func layerOf(pairs string) Lookup {
	values := make(map[string]string)
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	return FromMap(values)
}

func TestInvalidAndReadOnlyStoredValuesLeaveTheNextLayerInEffect(t *testing.T) {
	file := Layers{Static: layerOf("log.retention.hours=-1 log.cleanup.policy=compact log.roll.hours=2 log.flush.interval.ms=5 min.insync.replicas=2 " +
		"max.connections=9 num.replica.fetchers=3 log.cleaner.threads=2 max.connections.per.ip.overrides=a:1 log.dirs=/a klamm.backup.interval.ms=1000")}
	check := func(what string, l Layers) {
		t.Helper()
		l.Static = file.Static
		if !reflect.DeepEqual(ResolveTopic(l), ResolveTopic(file)) || !reflect.DeepEqual(ResolveDynamic(l, nil), ResolveDynamic(file, nil)) {
			t.Errorf("%s has taken effect", what)
		}
	}
	for _, stored := range []string{
		"log.retention.ms=365d", "log.retention.ms=0", "log.retention.hours=1", "log.retention.minutes=1", "log.cleanup.policy=Compact",
		"log.roll.ms=0", "log.roll.hours=1", "log.flush.interval.ms=-1", "min.insync.replicas=0", "max.connections=0", "num.replica.fetchers=0",
		"log.cleaner.threads=0", "log.cleaner.enable=false", "log.cleaner.dedupe.buffer.size=1", "max.connections.per.ip.overrides=a",
		"klamm.backup.interval.ms=1m", "log.cleaner.threads=200",
	} {
		check(stored+" for one broker", Layers{Broker: layerOf(stored)})
		check(stored+" for all brokers", Layers{BrokerDefault: layerOf(stored)})
	}
	check("a cordon for all brokers", Layers{BrokerDefault: layerOf("cordoned.log.dirs=*")})
	check("one broker's backup interval", Layers{Broker: layerOf("klamm.backup.interval.ms=0")})
	check("a topic's invalid value", Layers{Topic: layerOf("retention.ms=1y")})

	both := Layers{Broker: layerOf("log.retention.ms=1y"), BrokerDefault: layerOf("log.retention.ms=5"), Static: file.Static}
	if got := ResolveTopic(both).RetentionMs; got != 5 {
		t.Errorf("the retention is %d, want the value for all brokers", got)
	}
	if got := both.DescribeBroker("log.retention.ms")[0]; got.Value != "5" {
		t.Errorf("the broker describes %+v", got)
	}
}

func TestStoredValuesThatOnlyTheNodeCanJudgePass(t *testing.T) {
	for name, value := range map[string]string{"plugin.key": "x", "listener.name.a.ssl.client.auth": "${env:AUTH}", "metric.reporters": "a.B"} {
		if err := CheckDynamic(name, value, true); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRetentionCuts(t *testing.T) {
	for _, test := range []struct{ stored, file, want string }{
		{"log.retention.hours=-1", "", "log.retention.ms -1 604800000"},
		{"log.retention.hours=-1", "log.retention.ms=-1", ""},
		{"log.retention.hours=-1 log.retention.ms=5", "", ""},
		{"log.retention.hours=1", "", ""},
		{"log.retention.ms=365d", "log.retention.hours=1", "log.retention.ms 604800000 3600000"},
		{"log.retention.ms=365d", "log.retention.hours=-1", ""},
		{"log.retention.ms=${env:KEEP}", "", "log.retention.ms -1 604800000"},
		{"log.retention.bytes=1TB", "log.retention.bytes=9", "log.retention.bytes -1 9"},
		{"log.cleanup.policy=none", "log.cleanup.policy=compact", "log.cleanup.policy delete compact"},
		{"log.cleaner.enable=false", "", "log.cleaner.enable false true"},
		{"log.cleaner.enable=false", "log.cleaner.enable=false", ""},
		{"", "log.retention.hours=1 log.cleaner.threads=0", ""},
	} {
		got := ""
		for _, cut := range RetentionCuts(Layers{BrokerDefault: layerOf(test.stored), Static: layerOf(test.file)}) {
			got += cut.Key + " " + cut.Before + " " + cut.After
		}
		if got != test.want {
			t.Errorf("%q stored over %q: got %q, want %q", test.stored, test.file, got, test.want)
		}
	}
}

func TestStoredConflictIsNamedAndBlocksNoOtherChange(t *testing.T) {
	for key, value := range map[string]string{
		"max.connections.per.ip": "0", "log.cleaner.threads": "200", "group.share.assignment.interval.ms": "99999999", "log.local.retention.ms": "-1",
	} {
		now := Layers{BrokerDefault: layerOf(key + "=" + value)}
		if got := now.StoredConflicts(); len(got) != 1 || got[0].Key != key {
			t.Errorf("%s causes the conflicts %v", key, got)
		}
		if err := ValidateDynamic(map[string]string{key: value, "log.roll.ms": "5"}, false, now); err != nil {
			t.Errorf("%s blocks another key: %v", key, err)
		}
		if ResolveDynamic(now, nil).Connections.PerIP == 0 {
			t.Error("no client can connect")
		}
	}
}

func TestRetentionThatKafkaMayHaveRejectedIsUnproven(t *testing.T) {
	for stored, want := range map[string]bool{
		"log.retention.ms=5":                             false,
		"log.retention.ms=5 log.roll.ms=1d":              false, // Kafka drops that key alone
		"log.retention.ms=5 log.roll.ms=0":               true,
		"log.retention.ms=5 num.io.threads=32":           true,
		"log.retention.bytes=5 max.connections.per.ip=0": true,
		"log.retention.ms=-1 log.roll.ms=0":              false,
		"log.retention.ms=3600000 log.roll.ms=0":         false, // the file confirms it
	} {
		layers := Layers{BrokerDefault: layerOf(stored), Static: layerOf("log.retention.hours=1")}
		_, fault := KafkaRejection(layers, []string{"log.roll.ms"})
		if limits := StoredRetention(layers); (fault != nil && len(limits) > 0) != want {
			t.Errorf("%s: got the limits %v and the fault %v", stored, limits, fault)
		}
	}
}
