package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/klamm/klamm/config/properties"
)

// LoadClient reads a file of Kafka's client properties, and resolves the references to
// config providers in its security keys. env has NAME=VALUE pairs for EnvVarConfigProvider.
func LoadClient(path string, env []string) (map[string]string, error) {
	settings, _, err := ReadClient(path, env)
	return settings, err
}

// ReadClient is LoadClient that also returns the keys that have no effect, sorted.
func ReadClient(path string, env []string) (settings map[string]string, ignored []string, _ error) {
	props, err := readProperties(path)
	if err != nil {
		return nil, nil, err
	}
	r := &reader{file: path, values: make(map[string]properties.Property), references: make(map[string]string), wrong: make(map[string]bool)}
	r.merge(props)
	ignored = slices.DeleteFunc(slices.Sorted(maps.Keys(r.values)), IsClientKey)
	maps.DeleteFunc(r.values, func(name string, _ properties.Property) bool { return !IsClientKey(name) && !hasSecurityPrefix(name) })
	r.resolveReferences(env)
	settings = make(map[string]string, len(r.values))
	for name, p := range r.values {
		settings[name] = p.Value
	}
	return settings, ignored, errors.Join(r.errs...)
}

// ReadVerbatim returns all properties of a file as they are written, with their references unresolved.
func ReadVerbatim(path string) (map[string]string, error) {
	props, err := readProperties(path)
	values := make(map[string]string)
	for _, p := range props {
		values[p.Key] = p.Value
	}
	return values, err
}

func readProperties(path string) ([]properties.Property, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	props, err := properties.Parse(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return props, nil
}

// clientKeys are the client properties that brokers do not have. Those of the schema registry have
// the names of Confluent's serializers.
var clientKeys = words(`bootstrap.servers bootstrap.controllers client.id security.protocol sasl.mechanism sasl.oauthbearer.header.urlencode
	schema.registry.url basic.auth.credentials.source basic.auth.user.info bearer.auth.token`)

// RegistryPrefix precedes the ssl.* keys for a schema registry.
const RegistryPrefix = "schema.registry."

// IsClientKey reports whether a client property has an effect on klamm's commands.
func IsClientKey(name string) bool {
	if clientKeys[name] || strings.HasPrefix(name, providersKey) {
		return true
	}
	if base, ok := strings.CutPrefix(name, RegistryPrefix); ok && strings.HasPrefix(base, "ssl.") {
		name = base
	}
	_, known := staticIndex[name]
	return known && hasSecurityPrefix(name)
}

func hasSecurityPrefix(name string) bool {
	return strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.") || strings.HasPrefix(name, "security.")
}
