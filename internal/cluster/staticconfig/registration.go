// Package staticconfig lets each node know the settings in the other nodes' files.
//
// A node puts those that concern others (config.Config.Shared) into its registration, as supported
// features with only level 0:
//
//	klamm.static.reported                  the node reports its settings
//	klamm.static.log.retention.hours=-1    one setting
//
// Kafka and earlier releases store such features and keep them in their snapshots, which they would
// not do for a tagged field. So the settings of a node are known whichever controller has registered
// it, and also while the node is down.
//
// The controller judges a config by the brokers' defaults (Of). Health and klamm config check name the
// keys that are in the wrong role's file (Mismatches). All functions are pure.
package staticconfig

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

const (
	settingPrefix = "klamm.static."
	marker        = settingPrefix + "reported"
)

// Features returns the features with which a node registers its settings, sorted.
func Features(settings map[string]string) []record.FeatureRange {
	features := []record.FeatureRange{{Name: marker}}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		features = append(features, record.FeatureRange{Name: settingPrefix + key + "=" + settings[key]})
	}
	return features
}

// Of returns the settings in a registration's features. It returns false for a node of Kafka or of an
// earlier release, whose settings are unknown.
func Of(features []record.FeatureRange) (settings map[string]string, reported bool) {
	settings = make(map[string]string)
	for _, f := range features {
		if f.Name == marker {
			reported = true
		} else if setting, ok := strings.CutPrefix(f.Name, settingPrefix); ok {
			key, value, _ := strings.Cut(setting, "=")
			settings[key] = value
		}
	}
	return settings, reported
}

// File is what is known of one node's static configuration.
type File struct {
	Node                   protocol.NodeID
	IsBroker, IsController bool
	Settings               map[string]string
}

// Files returns the files that the nodes have reported, by node ID. The registration of a removed
// controller remains, so the caller says which ones count.
func Files(img *metadata.Image, isVoter func(protocol.NodeID) bool) (files []File) {
	for b := range img.Brokers() {
		if settings, reported := Of(b.Features); reported {
			files = append(files, File{Node: b.ID, IsBroker: true, IsController: isVoter(b.ID), Settings: settings})
		}
	}
	for c := range img.Controllers() {
		settings, reported := Of(c.Features)
		if _, isBroker := img.Broker(c.ID); reported && !isBroker && isVoter(c.ID) {
			files = append(files, File{Node: c.ID, IsController: true, Settings: settings})
		}
	}
	slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Node, b.Node) })
	return files
}
