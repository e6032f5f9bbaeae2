package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/node/starttopics"
)

// Load reads a server.properties; an empty path means no file. KAFKA_* variables
// in env override the file, and overrides, KEY=VALUE pairs, override both.
func Load(path string, env, overrides []string) (*Config, error) {
	var props []properties.Property
	if path == "" {
		path = Environment
	} else {
		file, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("read the configuration: %w", err)
		}
		defer file.Close()
		if props, err = properties.Parse(file); err != nil {
			return nil, fmt.Errorf("read the configuration %s: %w", path, err)
		}
	}
	// klamm server turns the variable into an override. It is checked here for klamm config check.
	if _, err := starttopics.FromEnvironment(env); err != nil {
		return nil, err
	}
	var flags []properties.Property
	for _, override := range overrides {
		key, value, ok := strings.Cut(override, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("--override %s: expected KEY=VALUE", HideSecrets(override))
		}
		flags = append(flags, properties.Property{Key: key, Value: value})
	}
	if hasImageDefaults(props) {
		return loadImage("/", path, props, env, append(environmentFor(nil, env, overrides), flags...))
	}
	return ParseWithEnv(path, slices.Concat(props, environmentFor(props, env, overrides), flags), env)
}

// Parse builds a configuration from properties. The last of equal keys wins. A
// property without a line is an override. The error names every invalid value.
func Parse(file string, props []properties.Property) (*Config, error) {
	return ParseWithEnv(file, props, nil)
}

// ParseWithEnv is Parse with NAME=VALUE pairs for EnvVarConfigProvider.
func ParseWithEnv(file string, props []properties.Property, env []string) (*Config, error) {
	r := &reader{file: file, values: make(map[string]properties.Property), references: make(map[string]string), wrong: make(map[string]bool)}
	repeated := r.merge(props)
	if r.set("zookeeper.connect") && !r.set("process.roles") {
		return nil, fmt.Errorf("%s: this configuration is for ZooKeeper mode, which klamm does not support; migrate the cluster to KRaft with Kafka 3.9 first (docs/operate/migration.md)", r.source("zookeeper.connect"))
	}
	r.resolveReferences(env)
	r.findRespelledDirs()
	r.checkAll()
	c := r.config()
	r.checkListenerSecurity(c)
	if err := r.checkSpelling(); err != nil {
		return nil, err
	}
	c.Unknown, c.Unused = r.classify(c)
	if len(r.errs) > 0 {
		// A misspelled key is often why a required one is missing.
		for _, name := range c.Unknown {
			if nearest := nearestKey(name); r.wrong[nearest] && !r.set(nearest) {
				r.errs = append(r.errs, fmt.Errorf("%s: %s", r.source(name), explainUnknown(name)))
			}
		}
		for _, guard := range r.guards {
			r.errs = append(r.errs, errors.New(guard))
		}
		return nil, errors.Join(r.errs...)
	}
	c.File, c.Repeated, c.Warnings = file, repeated, r.warnings
	c.Static = make(map[string]string, len(r.values))
	for key, p := range r.values {
		c.Static[key] = p.Value
	}
	// Each is known by the other's name, too.
	for _, names := range [][2]string{{"node.id", "broker.id"}, {"broker.id", "node.id"}} {
		if id, ok := c.Static[names[0]]; ok && !r.set(names[1]) {
			c.Static[names[1]] = id
		}
	}
	if len(r.guards) > 0 {
		return nil, &GuardError{Config: c, Problems: r.guards}
	}
	return c, nil
}

// merge keeps the last value of each key, and warns of the lines of the file that
// lose to another line or to a variable. It returns the repeated keys, sorted.
func (r *reader) merge(props []properties.Property) (repeated []string) {
	for _, p := range props {
		old := r.values[p.Key]
		r.values[p.Key] = p
		switch {
		case old.Line > 0 && p.Line > 0:
			repeated = append(repeated, p.Key)
			r.note(p.Key, fmt.Sprintf("set more than once; this overrides line %d", old.Line))
		case old.Line > 0 && p.Line < 0 && trim(old.Value) != trim(p.Value):
			r.note(p.Key, fmt.Sprintf("overrides %s:%d: %s", r.file, old.Line, old.Key))
		}
		for _, weaker := range weakerKeys(p.Key) {
			if p.Line < 0 && r.values[weaker].Line > 0 {
				r.note(p.Key, "overrides "+r.source(weaker))
			}
		}
	}
	slices.Sort(repeated)
	return slices.Compact(repeated)
}

// weakerKeys returns the keys that have no effect once name is set.
func weakerKeys(name string) []string {
	if name == "log.dirs" {
		return []string{"log.dir"}
	}
	if _, ok := listenerKey(name); ok {
		return nil
	}
	synonyms := BrokerSynonyms(name)
	return synonyms[slices.Index(synonyms, name)+1:]
}
