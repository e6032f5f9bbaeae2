package config

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/textfile"
)

// LoadClient reads a file of Kafka's client properties, and resolves the references to
// config providers in its security keys. env has NAME=VALUE pairs for EnvVarConfigProvider.
func LoadClient(path string, env []string) (map[string]string, error) {
	settings, _, err := ReadClient(path, env)
	return settings, err
}

// ReadClient is LoadClient that also returns the keys that have no effect, sorted.
func ReadClient(path string, env []string) (settings map[string]string, ignored []string, _ error) {
	return ClientFile{Path: path, Env: env}.Read()
}

// ClientFile is a file of client properties, with what its config providers need.
type ClientFile struct {
	Path string
	// Env has NAME=VALUE pairs for EnvVarConfigProvider.
	Env []string
	// Locate returns the file to read for a path in a reference. If it is nil, paths are used as written.
	Locate func(path string) string
}

// Read reads the file as ReadClient does.
func (f ClientFile) Read() (settings map[string]string, ignored []string, _ error) {
	props, err := readProperties(f.Path)
	if err != nil {
		return nil, nil, err
	}
	r := &reader{file: f.Path, values: make(map[string]properties.Property), references: make(map[string]string), wrong: make(map[string]bool)}
	r.locate = f.Locate
	r.merge(props)
	ignored = slices.DeleteFunc(slices.Sorted(maps.Keys(r.values)), IsClientKey)
	maps.DeleteFunc(r.values, func(name string, _ properties.Property) bool { return !IsClientKey(name) && !hasSecurityPrefix(name) })
	r.resolveReferences(f.Env)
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

// readProperties reads Java's syntax, or that of kcat and librdkafka's tools if the keys are theirs.
// In that syntax a backslash is an ordinary character, and a value ends before its last spaces.
func readProperties(path string) ([]properties.Property, error) {
	const maxBytes = 8 << 20 // more than Parse takes
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxBytes))
	if err != nil {
		return nil, err
	}
	text := string(data)
	props, err := properties.Parse(strings.NewReader(strings.ReplaceAll(text, `\`, `\\`)))
	if err == nil && isOfLibrdkafka(props) && !strings.HasPrefix(strings.TrimPrefix(text, "\ufeff"), textfile.EscapesNote) {
		for i := range props {
			props[i].Value = strings.TrimRight(props[i].Value, " \t")
		}
		return props, nil
	}
	if props, err = properties.Parse(strings.NewReader(text)); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return props, nil
}

// isOfLibrdkafka reports whether a file has keys that only librdkafka has, and nothing that it would refuse.
func isOfLibrdkafka(props []properties.Property) bool {
	ofJava := func(p properties.Property) bool {
		// An address or a name has a backslash only as an escape.
		isPlain := strings.HasPrefix(p.Key, "bootstrap.") || strings.HasSuffix(p.Key, ".url") ||
			slices.Contains([]string{"metadata.broker.list", "client.id", "security.protocol", "sasl.mechanism"}, p.Key)
		return (isPlain && strings.Contains(p.Value, `\`)) ||
			p.Key == "sasl.jaas.config" || strings.HasPrefix(p.Key, "ssl.truststore.") || p.Key == "ssl.keystore.type" || p.Key == "ssl.keystore.key" || p.Key == providersKey
	}
	return slices.ContainsFunc(props, func(p properties.Property) bool { return librdkafkaKeys[p.Key] }) && !slices.ContainsFunc(props, ofJava)
}

// librdkafkaKeys are those of its keys that Java lacks, and that klamm's commands honour or refuse.
var librdkafkaKeys = words(grammar.LibrdkafkaKeys + " " + grammar.OpenSSLKeys)

// clientKeys are the client properties that brokers do not have.
var clientKeys = words(grammar.ClientKeys + " " + grammar.RegistryKeys)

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
	return (known && hasSecurityPrefix(name)) || librdkafkaKeys[name]
}

func hasSecurityPrefix(name string) bool {
	return strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.") || strings.HasPrefix(name, "security.")
}
