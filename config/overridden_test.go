package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestOverridden(t *testing.T) {
	const password = "listener.name.a.ssl.key.password"
	layers := Layers{
		Broker:        FromMap(map[string]string{"num.io.threads": "4", password: "hunter2"}),
		BrokerDefault: FromMap(map[string]string{"num.io.threads": "8", "min.insync.replicas": "1", "log.retention.ms": "3600000"}),
	}
	for setting, want := range map[string]string{
		"min.insync.replicas=2": "set brokers min.insync.replicas=2", "num.io.threads=8": "set brokers/0 num.io.threads=8",
		"log.retention.hours=2": "set brokers log.retention.ms=7200000", password + "=hunter3": password + "=VALUE",
		"min.insync.replicas=01": "", "num.io.threads=4": "", "log.retention.hours=1": "", "num.partitions=3": "",
	} {
		key, value, _ := strings.Cut(setting, "=")
		got := (&Config{Static: map[string]string{key: value}}).Overridden(layers)
		if text := fmt.Sprint(got); len(got) != min(len(want), 1) || !strings.Contains(text, want) || strings.Contains(text, "hunter") {
			t.Errorf("%s: %s, want %q", setting, text, want)
		}
	}
}
