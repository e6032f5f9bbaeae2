// Package ownfeature lists the features that klamm adds to Kafka's.
//
// None is ever a default. The first use finalizes a feature, which keeps out the nodes that lack it.
// controller/decide has those decisions. Every node registers support for Cluster. A broker registers
// support for another feature only if it is configured for it, and the controllers then do so too.
package ownfeature

import (
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
)

// Feature is one of klamm's own features.
type Feature struct {
	Name string
	// Max is the highest level that this build supports.
	Max int16
	// Needs lists what a broker must run with to support the feature.
	Needs string
}

// The features.
var (
	// Cluster is that of the balancer and of the topic policies.
	Cluster = Feature{balancerstate.Feature, 1, "this release"}
	Mirror  = Feature{mirrorstate.Feature, mirrorstate.FeatureMax, "this release and klamm.mirror.sources.dir"}
	Remote  = Feature{feature.Remote, feature.RemoteMax, "this release, remote.log.storage.system.enable=true and klamm.remote.url"}
)

// NeedsCluster reports whether a config for all brokers has an effect that every node must know.
func NeedsCluster(name, value string) bool {
	return strings.HasPrefix(name, config.PolicyPrefix) || (name == config.BalancerModeKey && strings.TrimSpace(value) != string(balancerstate.Off))
}

// IsState reports whether a config record holds the state of a restore or a mirror. The config APIs
// neither show nor change it, and a restore does not copy it.
func IsState(res metadata.Resource, key string) bool {
	return key == metadata.OriginConfig || (res.Type == metadata.ResourceTopic && mirrorstate.IsTopicKey(key))
}

// All returns the features, sorted by name.
func All() [3]Feature { return [...]Feature{Cluster, Mirror, Remote} }

// Find returns a feature.
func Find(name string) (Feature, bool) {
	for _, f := range All() {
		if f.Name == name {
			return f, true
		}
	}
	return Feature{}, false
}

// Range returns the levels that this build supports.
func (f Feature) Range() record.FeatureRange { return record.FeatureRange{Name: f.Name, Max: f.Max} }

// IsIn reports whether a node with these features supports f.
func (f Feature) IsIn(features []record.FeatureRange) bool {
	return slices.ContainsFunc(features, func(r record.FeatureRange) bool { return r.Name == f.Name && r.Min <= 1 && r.Max >= 1 })
}

// IsFinalized reports whether the feature's level is above 0.
func (f Feature) IsFinalized(img *metadata.Image) bool {
	level, _ := img.Feature(f.Name)
	return level > 0
}

// IsActive reports whether the feature is finalized and usable. Remote also needs its store ID.
func (f Feature) IsActive(img *metadata.Image) bool {
	if f.Name == feature.Remote {
		_, active := img.RemoteStore()
		return active
	}
	return f.IsFinalized(img)
}

// IsAvailable reports whether the feature needs no configuration, a broker is configured for it, or it is finalized.
func (f Feature) IsAvailable(img *metadata.Image) bool {
	if f == Cluster {
		return true
	}
	for b := range img.Brokers() {
		if f.IsIn(b.Features) {
			return true
		}
	}
	return f.IsFinalized(img)
}

// BecameAvailable reports whether a feature is available only in the later image. The controllers must then register again.
func BecameAvailable(before, after *metadata.Image) bool {
	for _, f := range All() {
		if f.IsAvailable(after) && !f.IsAvailable(before) {
			return true
		}
	}
	return false
}
