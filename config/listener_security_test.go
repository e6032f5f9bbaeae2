package config

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func TestSecuritySettingsPrecedence(t *testing.T) {
	static := map[string]string{
		"ssl.client.auth": "required", "ssl.protocol": "static", "ssl.provider": "static", "ssl.keystore.type": "static", "log.dirs": "/data",
		"listener.name.a.ssl.provider": "static a", "listener.name.a.ssl.keystore.type": "static a",
		"listener.name.a.plain.sasl.jaas.config": "static a", "listener.name.ab.ssl.key.password": "another listener",
	}
	dynamic := map[string]string{
		"ssl.protocol": "dynamic", "ssl.provider": "dynamic", "listener.name.a.ssl.keystore.type": "dynamic a",
		"ssl.principal.mapping.rules": "not a dynamic key",
	}
	want := map[string]string{
		"ssl.client.auth": "required", "ssl.protocol": "dynamic", "ssl.provider": "static a", "ssl.keystore.type": "dynamic a",
		"plain.sasl.jaas.config": "static a",
	}
	if got := SecuritySettings(Listener{Name: "A", Protocol: "SSL"}, static, dynamic); !maps.Equal(got, want) {
		t.Errorf("SSL: %v", got)
	}
	delete(want, "ssl.client.auth")
	if got := SecuritySettings(Listener{Name: "A", Protocol: "SASL_SSL"}, static, dynamic); !maps.Equal(got, want) {
		t.Errorf("SASL_SSL: %v", got)
	}
}

func TestListenersChangeAtRunTime(t *testing.T) {
	const fixed = "A://:1,C://:2"
	static := FromMap(map[string]string{
		"listeners": fixed + ",HIDDEN://:3", "advertised.listeners": "A://host:1", "controller.listener.names": "C,D",
		protocolMapKey: "A:SSL,C:SSL,D:SSL,HIDDEN:PLAINTEXT,NEW:SASL_SSL",
	})
	for _, test := range []struct{ key, value, want string }{
		{"listeners", fixed, "A:1/SSL"},
		{"listeners", fixed + ",HIDDEN://:4,NEW://:3", "A:1/SSL HIDDEN:4/PLAINTEXT NEW:3/SASL_SSL"},
		{"listeners", fixed + ",OTHER://:4", "No security protocol defined"},
		{"listeners", fixed + ",NEW://:2", "different name and port"},
		{"listeners", fixed + ",D://:4", "cannot be added at run time"},
		{"listeners", fixed + ",NEW", "is not NAME://HOST:PORT"},
		{"listeners", "A://:5,C://:2", "cannot be closed, moved"},
		{"listeners", "A://:1", "cannot be closed, moved"},
		{protocolMapKey, "A:PLAINTEXT,C:SSL,HIDDEN:PLAINTEXT", "given another protocol"},
		{protocolMapKey, "A:SSL,C:SSL,HIDDEN:SSL", "Security protocol cannot be updated"},
	} {
		props := map[string]string{test.key: test.value}
		err := ValidateDynamic(props, true, Layers{Static: static})
		if err != nil {
			if !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s: %v, want %s", test.value, err, test.want)
			}
			continue
		}
		listeners, err := BrokerListeners(Layers{Static: static, Broker: FromMap(props)})
		var got []string
		for _, l := range listeners {
			got = append(got, fmt.Sprintf("%s:%d/%s", l.Name, l.Port, l.Protocol))
		}
		if err != nil || strings.Join(got, " ") != test.want {
			t.Errorf("%s: %v, %v; want %s", test.value, got, err, test.want)
		}
	}
}

func TestClientPropertiesResolveProviders(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "client.properties", providers+"ssl.key.password=${env:SECRET}\ngroup.id=${env:UNSET}\n")
	if got, err := LoadClient("client.properties", []string{"SECRET=s"}); err != nil || got["ssl.key.password"] != "s" {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := LoadClient("client.properties", nil); err == nil || !strings.Contains(err.Error(), "the variable is not set") {
		t.Errorf("an unset variable: %v", err)
	}
}
