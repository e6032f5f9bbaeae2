package security

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// allowedProvidersProperty lists the provider classes that a dynamic config may declare.
const allowedProvidersProperty = "org.apache.kafka.automatic.config.providers"

// storedConfigs are the node's dynamic configs as its own copy of the metadata log has them.
type storedConfigs struct {
	offset  int64
	configs map[string]string
}

// resource names this node's dynamic configs. TLS and SASL keys cannot be set cluster-wide.
func (s *Security) resource() metadata.Resource {
	return metadata.Resource{Type: metadata.ResourceBroker, Name: strconv.Itoa(int(s.cfg.Node.Node.ID))}
}

// readStored reads the dynamic configs from the files of the metadata log. A broker replays its
// log only after a controller has confirmed it, and may need these configs to reach one.
func (s *Security) readStored() {
	dir := filepath.Join(s.cfg.Node.Dirs.Metadata, protocol.MetadataTopic+"-0")
	if entries, err := os.ReadDir(dir); errors.Is(err, fs.ErrNotExist) || (err == nil && len(entries) == 0) {
		return
	}
	img, err := inspect.Load(dir, inspect.At{})
	if err != nil {
		s.unread = append(s.unread, finding.New(finding.Note, "cannot read the node's dynamic security settings from its metadata log: %v", err))
		return
	}
	s.stored.Store(&storedConfigs{img.Offset(), withProviders(img, maps.Collect(img.Configs(s.resource())))})
}

// dynamic returns the newest dynamic configs that the node knows.
func (s *Security) dynamic() map[string]string {
	img := s.cfg.Image()
	if stored := s.stored.Load(); stored != nil && img.Offset() < stored.offset {
		return stored.configs
	}
	return withProviders(img, maps.Collect(img.Configs(s.resource())))
}

// PeerRefused notes that authentication with a peer's listener of that name has failed.
func (s *Security) PeerRefused(listener string) {
	if e := s.peers[listener]; e != nil {
		e.refused.Store(true)
	}
}

// dynamicForLocked returns the dynamic configs that an endpoint is to use now, or nil for the
// configuration file alone. A broker's stored configs may be mistaken or outdated, and only the
// controllers can correct them. So until it has caught up, each refusal makes it switch between
// them and the file. A listener never does, because it would accept replaced credentials again.
// The caller holds applying.
func (s *Security) dynamicForLocked(e *endpoint, dynamic map[string]string) map[string]string {
	if e.accepts || s.stored.Load() == nil || len(config.SecuritySettings(e.listener, nil, dynamic)) == 0 {
		return dynamic
	}
	if e.refused.Swap(false) {
		_, _, err := s.load(e, nil)
		if e.usesFile = !e.usesFile && err == nil; e.usesFile {
			s.cfg.Log.Warn().Str("listener", e.listener.Name).Str("detail", s.repairAdvice(e.listener, dynamic)).
				Msg("cannot authenticate with the dynamic security settings; trying those of the configuration file")
		}
	}
	if e.usesFile {
		return nil
	}
	return dynamic
}

// keysOf returns the names of the dynamic configs that apply to a listener, sorted.
func keysOf(l config.Listener, dynamic map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(dynamic)), func(name string) bool {
		return len(config.SecuritySettings(l, nil, map[string]string{name: ""})) == 0
	})
}

// repairAdvice says how to change a listener's dynamic configs while the broker does not serve.
func (s *Security) repairAdvice(l config.Listener, dynamic map[string]string) string {
	return fmt.Sprintf("to return to the settings of the configuration file, run klamm config unset brokers/%d %s --bootstrap-controller HOST:PORT",
		s.cfg.Node.Node.ID, strings.Join(keysOf(l, dynamic), " "))
}

// withProviders returns a node's dynamic configs, and the declarations of config providers for all brokers.
func withProviders(img *metadata.Image, own map[string]string) map[string]string {
	all := maps.Collect(img.Configs(metadata.Resource{Type: metadata.ResourceBroker}))
	maps.DeleteFunc(all, func(name, _ string) bool { return !config.IsProviderKey(name) })
	maps.Copy(all, own)
	return all
}

// resolve replaces the references to config providers in the dynamic configs that apply to a
// listener, and also returns the provided values. A reference that cannot be resolved is an
// error: taken literally, it would become a password that is easy to guess.
func (s *Security) resolve(l config.Listener, dynamic map[string]string) (resolved map[string]string, provided providedValues, err error) {
	resolved = maps.Clone(dynamic)
	for _, name := range keysOf(l, dynamic) {
		if !config.HasReference(dynamic[name]) {
			continue
		}
		providers := config.Providers{Static: s.cfg.Node.Static, Dynamic: dynamic, Env: os.Environ()}
		if classes, ok := s.properties[allowedProvidersProperty]; ok {
			providers.Classes = strings.Split(strings.ReplaceAll(classes, " ", ""), ",")
		}
		value, values, err := providers.Resolve(dynamic[name])
		if err != nil {
			return nil, provided, fmt.Errorf("listener %s: the dynamic config %s refers to a config provider: %w", l.Name, name, err)
		}
		resolved[name], provided.all = value, append(provided.all, values...)
		if key, ok := config.DynamicKey(name); (!ok || !key.Sensitive()) && !strings.HasSuffix(name, "store.location") {
			provided.quotable += strings.ToLower(strings.Join(values, " ")) + " "
		}
	}
	return resolved, provided, nil
}

// providedError is a failure to load settings that contain values from config providers.
// Its text may quote parts of them, so clients do not get it.
type providedError struct{ text string }

func (e providedError) Error() string { return e.text }

// providedValues are what config providers have put into a listener's settings.
type providedValues struct {
	all []string
	// quotable joins, in lower case, those that an error may split, escape or shorten. It quotes
	// no password, and a store's path only as a whole.
	quotable string
}

// wordOrEscape matches the words of an error, and the escapes with which %q separates them.
var wordOrEscape = regexp.MustCompile(`\\(x..|u....|.)|[\pL\pN]{3,}`)

// hide removes the provided values from an error.
func (p providedValues) hide(err error) error {
	if err == nil || len(p.all) == 0 {
		return err
	}
	const hidden = "[hidden]"
	text := err.Error()
	// One value may contain another, so the longest goes first.
	for _, value := range slices.SortedFunc(slices.Values(p.all), func(a, b string) int { return len(b) - len(a) }) {
		if value = strings.TrimSpace(value); value != "" {
			text = strings.ReplaceAll(text, value, hidden)
		}
	}
	return providedError{wordOrEscape.ReplaceAllStringFunc(text, func(word string) string {
		if strings.Contains(p.quotable, strings.ToLower(word)) {
			return hidden
		}
		return word
	})}
}
