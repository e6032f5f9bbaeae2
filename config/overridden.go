package config

import (
	"fmt"
)

// Overridden returns a warning for each static key that has no effect, because a dynamic config in
// the layers has another value. The warnings show the values of numbers and booleans only, since
// any other value may be a secret.
func (c *Config) Overridden(l Layers) (warnings []Warning) {
	for _, name := range sortedNames(c.Static) {
		key, known := DynamicKey(name)
		if !known {
			continue
		}
		dynamicName, value := inMilliseconds(name, c.Static[name])
		if _, both := c.Static[dynamicName]; both && dynamicName != name {
			continue // the file itself prefers the synonym
		}
		stored, set := Layers{Broker: l.Broker, BrokerDefault: l.BrokerDefault}.brokerSetting(dynamicName, true)
		dynamic, resource := stored.Value, "brokers"
		if stored.Source == FromBroker {
			resource = fmt.Sprint("brokers/", c.Node.ID)
		}
		// A reference may resolve to the static value.
		if !set || key.Normalize(trim(dynamic)) == key.Normalize(trim(value)) || reference().MatchString(dynamic) {
			continue
		}
		winner, wanted := dynamicName, "VALUE"
		if key.Type == Int || key.Type == Long || key.Type == Double || key.Type == Boolean {
			winner, wanted = dynamicName+"="+trim(dynamic), trim(value)
		}
		warnings = append(warnings, Warning{Key: name, Text: fmt.Sprintf(
			"%s has no effect, because the dynamic config %s overrides it; to apply it, run klamm config set %s %s=%s",
			name, winner, resource, dynamicName, wanted)})
	}
	return warnings
}

// inMilliseconds converts a key such as log.retention.hours to the synonym that can be set dynamically.
func inMilliseconds(name, value string) (string, string) {
	if BrokerSynonyms(name)[0] == name {
		return name, value
	}
	inheriting := inheritingKeys[name]
	return inheriting.key.Synonyms[0].Name, inheriting.synonym.convert(value)
}
