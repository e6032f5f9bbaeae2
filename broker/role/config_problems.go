package role

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/staticconfig"
	"github.com/klamm/klamm/internal/unsupported"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// configProblems lists the settings that do not do what their author has meant, or that should not be left on.
func (s *services) configProblems() []problem.Problem {
	img := s.broker.Image()
	files := staticconfig.Files(img, s.isVoter)
	all := append(s.ignored.problems(img), globProblems(img, files)...)
	for _, c := range img.Layers(s.configs.node, s.Static).StoredConflicts() {
		all = append(all, problem.New(problem.ConfigIgnored, "the stored broker configs make %s invalid (%s); correct them with klamm config set or unset", c.Key, c.Reason))
	}
	for _, text := range staticconfig.Mismatches(img, files) {
		all = append(all, problem.New(problem.ConfigMismatch, "%s", text))
	}
	if clusterstate.AreEvictionsSuspended(img) {
		all = append(all, problem.New(problem.EvictionsSuspended,
			"evictions are suspended, so a slow or unreachable broker stalls its partitions, also after an election; resume them with klamm config unset brokers %s",
			config.EvictionsSuspendedKey))
	}
	return all
}

// globProblems reports the patterns that miss topics which they would match as globs. The
// chart and Kafka's tools set them without a warning.
func globProblems(img *metadata.Image, files []staticconfig.File) (all []problem.Problem) {
	names := func(yield func(string) bool) {
		for t := range img.Topics() {
			if !yield(t.Name) {
				return
			}
		}
	}
	settings := make(map[string]string)
	for _, f := range files {
		maps.Copy(settings, f.Settings)
	}
	maps.Insert(settings, img.Configs(metadata.Resource{Type: metadata.ResourceBroker}))
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if !config.IsTopicPattern(key) {
			continue
		}
		pattern := strings.TrimSpace(settings[key])
		if missed := grammar.MissedByRegexp(pattern, names); len(missed) > 0 {
			all = append(all, problem.New(problem.MistakenGlob, "%s: %s, which would add %d topic(s)", key, grammar.GlobWarning(pattern), len(missed)))
		}
	}
	return all
}

func (s *services) isVoter(id protocol.NodeID) bool { return slices.Contains(s.voters(), id) }

// ignoredConfigs remembers the resources with invalid or read-only configs, so that a health check or
// a scrape need not read the configs of all topics.
type ignoredConfigs struct {
	mu sync.Mutex
	// resources may include deleted topics.
	resources map[metadata.Resource]bool
}

func (c *ignoredConfigs) apply(broker protocol.NodeID, delta *metadata.Delta, img *metadata.Image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.resources == nil {
		c.resources = make(map[metadata.Resource]bool)
	}
	for res := range delta.ChangedConfigs() {
		if !unsupported.AppliesTo(broker, res) {
			continue
		}
		delete(c.resources, res)
		for range img.IgnoredConfigs(res) {
			c.resources[res] = true
		}
	}
}

func (c *ignoredConfigs) problems(img *metadata.Image) (all []problem.Problem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for res := range c.resources {
		for name, reason := range img.IgnoredConfigs(res) {
			p := problem.New(problem.ConfigIgnored, "the stored config %.200s of %.300s cannot be applied (%.300v); %s",
				name, unsupported.ResourceArgument(res), reason, unsupported.Remedy(res, name))
			if res.Type == metadata.ResourceTopic {
				p = p.OfTopic(res.Name)
			}
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b problem.Problem) int { return strings.Compare(a.Message, b.Message) })
	return all
}
