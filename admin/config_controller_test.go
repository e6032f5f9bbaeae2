package admin

import (
	"fmt"
	"slices"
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
