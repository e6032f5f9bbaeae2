package admin

import "testing"

func TestChecksTheNamesOfBrokerConfigs(t *testing.T) {
	known := []ConfigEntry{{Name: "config.providers"}}
	for name, accepted := range map[string]bool{
		"config.providers":                          true,
		"config.providers.file.class":               true,
		"config.providers.file.param.allowed.paths": true,
		"listener.name.in.ssl.keystore.location":    true,
		"config.provider.file.class":                false,
	} {
		if err := (ConfigChanges{name: new("value")}).checkNames(BrokerResource(1), known); (err == nil) != accepted {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
