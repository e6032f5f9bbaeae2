package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/protocol"
)

// Providers resolves references to config providers in dynamic configs.
type Providers struct {
	// Static and Dynamic may both declare providers. If Static does, only its declarations
	// count, so that a client that may alter configs cannot evade their restrictions.
	Static, Dynamic map[string]string
	// Classes, unless it is nil, lists the provider classes that Dynamic may declare.
	Classes []string
	// Env has NAME=VALUE pairs for EnvVarConfigProvider.
	Env []string
}

// IsProviderKey reports whether a key declares or configures a config provider.
func IsProviderKey(name string) bool {
	return name == providersKey || strings.HasPrefix(name, providersKey+".")
}

// Resolve replaces the references in a value, and also returns what it has put in their place.
// Its errors quote neither these values nor the references, which may be part of a password.
func (p Providers) Resolve(value string) (resolved string, provided []string, err error) {
	declarations, static := p.Dynamic, len(splitList(p.Static[providersKey])) > 0
	if static {
		declarations = p.Static
	}
	r := &reader{values: make(map[string]properties.Property)}
	for name, value := range declarations {
		if IsProviderKey(name) {
			r.values[name] = properties.Property{Key: name, Value: value}
		}
	}
	lookUp := func(provider, path, key string) (string, error) {
		class := trim(declarations[providersKey+"."+provider+".class"])
		switch declared := slices.Contains(splitList(declarations[providersKey]), provider); {
		case !declared && static:
			return "", errors.New("config.providers in the configuration file does not list its provider; declare the provider there")
		case !declared:
			return "", errors.New("config.providers does not list its provider")
		case !static && p.Classes != nil && !slices.Contains(p.Classes, class):
			return "", errors.New("-Dorg.apache.kafka.automatic.config.providers in KAFKA_OPTS does not list the class of its provider")
		case isSpecialFile(path) || isSpecialFile(filepath.Join(path, key)):
			return "", fmt.Errorf("%s does not lead to a regular file", path)
		}
		return r.provide(provider, path, key, p.Env)
	}
	size := 0
	resolved = reference().ReplaceAllStringFunc(value, func(text string) (found string) {
		if err != nil {
			return ""
		}
		parts := reference().FindStringSubmatch(text)
		found, err = lookUp(parts[1], parts[2], parts[3])
		if size += len(found); size > maxProvidedBytes {
			err = fmt.Errorf("its references yield more than %d bytes", maxProvidedBytes)
		}
		provided = append(provided, found)
		return found
	})
	if err != nil {
		return "", nil, err
	}
	return resolved, provided, nil
}

// ValidateProviderChange refuses to replace now by next as the dynamic configs of all brokers, if
// that changes a provider to which own, the dynamic configs of one node, refer. Only that node can
// tell whether its references would still resolve, and it does not start if they do not.
func ValidateProviderChange(node protocol.NodeID, own, now, next map[string]string) error {
	for _, name := range sortedNames(own) {
		for _, parts := range reference().FindAllStringSubmatch(own[name], -1) {
			provider := parts[1]
			if was := declaration(provider, own, now); was != nil && !maps.Equal(was, declaration(provider, own, next)) {
				return protocol.Errorf(protocol.ErrInvalidRequest, "Invalid dynamic configuration: %s of node %d refers to the config provider %s, "+
					"which this would change or remove; first remove the reference, or set the provider's keys for that node", name, node, provider)
			}
		}
	}
	return nil
}

// declaration returns the class and the parameters of a provider by a node's own dynamic configs
// and those of all brokers, or nil if they do not declare it.
func declaration(provider string, own, shared map[string]string) map[string]string {
	keys, prefix := make(map[string]string), providersKey+"."+provider+"."
	maps.Copy(keys, shared)
	maps.Copy(keys, own)
	if !slices.Contains(splitList(keys[providersKey]), provider) || keys[prefix+"class"] == "" {
		return nil
	}
	maps.DeleteFunc(keys, func(name, _ string) bool { return !strings.HasPrefix(name, prefix) })
	return keys
}

// isSpecialFile reports whether path is a pipe or a device, which could block its reader.
func isSpecialFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}
