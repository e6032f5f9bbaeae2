package admin

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestConfigsFromTheLogAreDescribedAsABrokerWould(t *testing.T) {
	broker := BrokerResource(1)
	described := describeStored(broker,
		map[string]string{"log.retention.ms": "1", "listener.name.a.ssl.keystore.password": "secret", "plugin.key": "secret"},
		map[string]string{"log.retention.ms": "2", "min.insync.replicas": "3"})
	var got []string
	for _, e := range described {
		line := fmt.Sprintf("%s=%s %s hidden=%v", e.Name, text(e.Value), sourceName(e.Source), e.IsSensitive)
		if next := fallback(broker, e); next != nil {
			line += " then " + text(next.Value)
		}
		got = append(got, line)
	}
	want := []string{
		"listener.name.a.ssl.keystore.password= DYNAMIC_BROKER_CONFIG hidden=true",
		"log.retention.ms=1 DYNAMIC_BROKER_CONFIG hidden=false then 2",
		"min.insync.replicas=3 DYNAMIC_DEFAULT_BROKER_CONFIG hidden=false then 3",
		"plugin.key= DYNAMIC_BROKER_CONFIG hidden=true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInvalidValuesAreNotSentToTheControllers(t *testing.T) {
	one, all := BrokerResource(1), ConfigResource{Type: BrokerResource(1).Type}
	for _, c := range []struct {
		resource        ConfigResource
		change, refusal string
	}{
		{one, "log.retention.ms=abc", "Not a number"},
		{one, "log.cleanup.policy=foo", "must be one of"},
		{one, "log.cleaner.threads=0", "zero"},
		{all, "min.insync.replicas=0", "at least 1"},
		{one, "ssl.keystore.password=x", "listener prefix"},
		{all, "listener.name.a.ssl.keystore.password=x", "broker id must be specified"},
		{one, "listener.name.a.ssl.keystore.password=x", ""},
		{one, "listener.name.a.plain.sasl.jaas.config=${file:/etc/login:jaas}", ""},
		{one, "listeners=A://:9092,B://:9093", ""},
		{one, "num.io.threads=64", ""},
		{all, "klamm.backup.interval.ms=3600000", ""},
		{all, "ssl.keystore.password", ""},
	} {
		name, value, isSet := strings.Cut(c.change, "=")
		changes := ConfigChanges{name: nil}
		if isSet {
			changes[name] = &value
		}
		err := changes.checkValuesWithoutBroker(c.resource)
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s of %s: got %v, want %q", c.change, c.resource, err, c.refusal)
		}
	}
}
