package config

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/config/properties"
)

// This file adapts the container image's defaults to the variables and mounts of a file that was
// written for the image of Apache Kafka, Confluent or Bitnami.

// imageDefaultsKey marks a file as the image's defaults.
const imageDefaultsKey = "klamm.image.defaults"

// bitnamiConfig is where Bitnami's image expects a mounted file.
const bitnamiConfig = "/bitnami/kafka/config/server.properties"

func hasImageDefaults(file []properties.Property) bool {
	return slices.ContainsFunc(file, func(p properties.Property) bool {
		return p.Key == imageDefaultsKey && strings.EqualFold(trim(p.Value), "true")
	})
}

// imageSettings are the properties of a container while they are completed.
type imageSettings struct {
	// root is the container's root directory, which tests replace.
	root string
	// mounts are its writable mount points.
	mounts []string
	// given holds what variables and overrides set. It takes precedence over defaults.
	given    map[string]properties.Property
	defaults map[string]string
	// dataDir is the image's own log directory.
	dataDir string
	// fromZooKeeper is set for a single node whose variables name a ZooKeeper.
	fromZooKeeper bool
	warnings      []Warning
}

// loadImage builds the configuration of a container from the image's file and what the user has given.
func loadImage(root, path string, file []properties.Property, env []string, given []properties.Property) (*Config, error) {
	s := &imageSettings{root: root, mounts: writableMounts(root), given: make(map[string]properties.Property), defaults: make(map[string]string)}
	for _, p := range file {
		s.defaults[p.Key] = p.Value
	}
	for _, p := range given {
		s.given[p.Key] = p
	}
	s.dataDir = s.defaults["log.dirs"]
	if _, err := os.Stat(filepath.Join(root, bitnamiConfig)); err == nil {
		return nil, fmt.Errorf("klamm does not read %s; mount that file as /mnt/shared/config/server.properties instead", bitnamiConfig)
	}
	if s.defaults["process.roles"] != "" && !s.has("process.roles") {
		if err := s.completeSingleNode(); err != nil {
			return nil, err
		}
	}
	if err := s.chooseDataDir(); err != nil {
		return nil, err
	}
	s.useInitialControllers()
	s.completeBitnamisQuorum()
	s.fitInternalTopics()

	var props []properties.Property
	for _, key := range slices.Sorted(maps.Keys(s.defaults)) {
		props = append(props, properties.Property{Key: key, Value: s.defaults[key], Line: properties.LineImage})
	}
	for _, key := range slices.Sorted(maps.Keys(s.given)) {
		props = append(props, s.given[key])
	}
	c, err := ParseWithEnv(path, props, env)
	if err != nil {
		return nil, err
	}
	c.Warnings = append(c.Warnings, s.warnings...)
	return c, nil
}

func (s *imageSettings) has(key string) bool {
	_, ok := s.given[key]
	return ok
}

// text returns the value in effect, without Kafka's default.
func (s *imageSettings) text(key string) string {
	if p, ok := s.given[key]; ok {
		return trim(p.Value)
	}
	return s.defaults[key]
}

// change replaces the value in effect. Messages still name the variable that had set it.
func (s *imageSettings) change(key, value string) {
	p, ok := s.given[key]
	if !ok {
		s.defaults[key] = value
		return
	}
	p.Value = value
	s.given[key] = p
}

// source names the variable or flag that sets a key.
func (s *imageSettings) source(key string) string {
	return (&reader{values: s.given}).source(key)
}

// ignore drops a variable with a warning.
func (s *imageSettings) ignore(key, reason string) {
	s.warnings = append(s.warnings, Warning{key, s.source(key) + ": ignored: " + reason})
	delete(s.given, key)
}

// useInitialControllers lets the controllers in Bitnami's KAFKA_INITIAL_CONTROLLERS manage their own
// votes. It drops their directory IDs, with which a wiped disk could take a voter's place.
func (s *imageSettings) useInitialControllers() {
	const key = "initial.controllers"
	initial := splitList(s.text(key))
	if len(initial) == 0 || s.text("controller.quorum.voters") != "" || s.has("klamm.quorum.controllers") {
		return
	}
	for i, entry := range initial {
		if _, err := ParseVoter(entry); err != nil && strings.Contains(entry, ":") {
			initial[i] = entry[:strings.LastIndex(entry, ":")]
		}
	}
	s.defaults["klamm.quorum.controllers"] = strings.Join(initial, ",")
	delete(s.given, key)
}

// hasBitnamisRoles reports whether the variables were written for Bitnami's image.
func (s *imageSettings) hasBitnamisRoles() bool {
	return s.given["process.roles"].Line == properties.LineBitnami
}

func (s *imageSettings) isCombined() bool {
	roles := splitList(s.text("process.roles"))
	return slices.Contains(roles, "broker") && slices.Contains(roles, "controller")
}

// completeBitnamisQuorum makes a node that names no controllers its own only voter, as that image does.
func (s *imageSettings) completeBitnamisQuorum() {
	named := s.text("controller.quorum.voters") + s.text("controller.quorum.bootstrap.servers") + s.text("klamm.quorum.controllers")
	if controller, ok := s.controllerListener(); ok && named == "" && s.hasBitnamisRoles() && s.isCombined() {
		s.voteAlone(controller)
	}
}

// fitInternalTopics gives the internal topics one replica on a broker that is the only controller.
// Other brokers may join it, so that also needs a sign that one replica is enough: the offsets topic
// has one, or the variables are those of Bitnami's image, whose default is one.
func (s *imageSettings) fitInternalTopics() {
	controllers := splitList(cmp.Or(s.text("controller.quorum.voters"), s.text("klamm.quorum.controllers")))
	if !s.isCombined() || len(controllers) != 1 {
		return
	}
	const offsetsKey = "offsets.topic.replication.factor"
	if replicas := s.text(offsetsKey); replicas != "1" && (replicas != "" || !s.hasBitnamisRoles()) {
		return
	}
	s.defaults[offsetsKey] = "1"
	for _, topic := range []string{"transaction.state.log.", "share.coordinator.state.topic."} {
		s.defaults[topic+"replication.factor"] = "1"
		if s.text(topic+"replication.factor") == "1" {
			s.defaults[topic+"min.isr"] = "1"
		}
	}
}
