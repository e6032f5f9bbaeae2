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
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	props, err := properties.Parse(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	r := &reader{file: path, values: make(map[string]properties.Property), references: make(map[string]string), wrong: make(map[string]bool)}
	r.merge(props)
	maps.DeleteFunc(r.values, func(name string, _ properties.Property) bool {
		return !slices.ContainsFunc([]string{"ssl.", "sasl.", "security.", "client.id", providersKey}, func(prefix string) bool {
			return strings.HasPrefix(name, prefix)
		})
	})
	r.resolveReferences(env)
	settings := make(map[string]string, len(r.values))
	for name, p := range r.values {
		settings[name] = p.Value
	}
	return settings, errors.Join(r.errs...)
}
