package config

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/klamm/klamm/config/properties"
)

const (
	providersKey    = "config.providers"
	providerPackage = "org.apache.kafka.common.config.provider."
	// maxProvidedBytes bounds a file that a provider reads.
	maxProvidedBytes = 4 << 20
)

// reference matches ${PROVIDER:KEY} and ${PROVIDER:PATH:KEY} (KIP-297, KIP-421).
var reference = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\$\{([^:}]*):(?:([^:}]*):)?([^}]*)\}`) })

// HasReference reports whether a value has the form of a reference to a config provider.
func HasReference(value string) bool { return reference().MatchString(value) }

// resolveReferences replaces references to config providers by their values.
// A value is not searched for further references.
func (r *reader) resolveReferences(env []string) {
	declared := splitList(r.values[providersKey].Value)
	for _, name := range slices.Sorted(maps.Keys(r.values)) {
		p := r.values[name]
		if strings.HasPrefix(name, providersKey) || r.keepsLiteralDir(name) {
			continue
		}
		resolved := reference().ReplaceAllStringFunc(p.Value, func(text string) string {
			parts := reference().FindStringSubmatch(text)
			if !slices.Contains(declared, parts[1]) {
				r.note(name, "a reference is taken literally, because config.providers does not list its provider")
				return text
			}
			value, err := r.provide(parts[1], parts[2], parts[3], env)
			switch {
			case err == nil:
				r.provided = append(r.provided, strings.ToUpper(trim(value)))
				return value
			case SupportOf(name) == honoured:
				// Kafka would keep the placeholder, as a directory or a rack.
				r.fail(name, "cannot resolve %s: %v", text, err)
			default:
				r.note(name, fmt.Sprintf("cannot resolve %s: %v", text, err))
			}
			return text
		})
		if resolved != p.Value {
			r.references[name], p.Value = p.Value, resolved
			r.values[name] = p
		}
	}
}

// provide looks up one reference. Its errors never contain a value.
func (r *reader) provide(provider, path, key string, env []string) (string, error) {
	prefix := providersKey + "." + provider + "."
	allowedPaths := splitList(r.values[prefix+"param.allowed.paths"].Value)
	switch trim(r.values[prefix+"class"].Value) {
	case providerPackage + "EnvVarConfigProvider":
		if path != "" {
			return "", errors.New("EnvVarConfigProvider takes neither a path nor a default value")
		}
		pattern, ok := r.lookup(prefix + "param.allowlist.pattern")
		if !ok {
			pattern = ".*"
		}
		return provideVariable(env, key, pattern)
	case providerPackage + "FileConfigProvider":
		return provideProperty(r.providedPath(path), key, allowedPaths)
	case providerPackage + "DirectoryConfigProvider":
		if path == "" || key != filepath.Base(key) {
			return "", errors.New("expected a directory and the name of a file directly in it")
		}
		return readProvided(r.providedPath(filepath.Join(path, key)), allowedPaths)
	}
	return "", fmt.Errorf("%sclass must be %sEnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider%s",
		prefix, providerPackage, r.pluginAdvice(prefix+"class"))
}

func (r *reader) providedPath(path string) string {
	if r.locate == nil {
		return path
	}
	return r.locate(path)
}

func provideVariable(env []string, name, pattern string) (string, error) {
	ok, err := regexp.MatchString("^(?:"+pattern+")$", name)
	if err != nil {
		return "", fmt.Errorf("allowlist.pattern: %w", err)
	}
	if !ok {
		return "", errors.New("the variable does not match allowlist.pattern")
	}
	for _, pair := range slices.Backward(env) {
		if variable, value, _ := strings.Cut(pair, "="); variable == name {
			return value, nil
		}
	}
	return "", errors.New("the variable is not set")
}

func provideProperty(path, key string, allowedPaths []string) (string, error) {
	text, err := readProvided(path, allowedPaths)
	if err != nil {
		return "", err
	}
	props, err := properties.Parse(strings.NewReader(text))
	if err != nil {
		// The parser's error quotes the file, which holds secrets.
		return "", fmt.Errorf("%s is not a valid properties file", path)
	}
	for _, p := range slices.Backward(props) {
		if p.Key == key {
			return p.Value, nil
		}
	}
	return "", fmt.Errorf("%s has no such key", path)
}

func readProvided(path string, allowedPaths []string) (string, error) {
	path, err := realPath(path)
	if err != nil {
		return "", err
	}
	if len(allowedPaths) > 0 && !slices.ContainsFunc(allowedPaths, func(root string) bool { return within(root, path) }) {
		return "", fmt.Errorf("%s is outside allowed.paths", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxProvidedBytes+1))
	if len(data) > maxProvidedBytes {
		return "", fmt.Errorf("%s is larger than %d bytes", path, maxProvidedBytes)
	}
	return string(data), err
}

func realPath(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// within reports whether a real path is the absolute path root or lies below it.
func within(root, path string) bool {
	root, err := filepath.EvalSymlinks(root)
	if err != nil {
		return false
	}
	relative, err := filepath.Rel(root, path)
	return err == nil && filepath.IsLocal(relative)
}
