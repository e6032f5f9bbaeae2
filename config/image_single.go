package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/config/properties"
)

// This file completes the settings of a container that has no roles, which includes every file from
// the ZooKeeper era. The image makes it a controller too, so it also adds what a controller needs.

const zooKeeperKey = "zookeeper.connect"

func (s *imageSettings) completeSingleNode() error {
	s.keepEarlierData()
	if s.text("broker.id") == "-1" { // ZooKeeper was to choose one
		delete(s.given, "broker.id")
	}
	if s.has("broker.id") {
		s.defaults["node.id"] = s.text("broker.id")
	}
	fromZooKeeper := s.has(zooKeeperKey)
	if fromZooKeeper {
		if err := s.refuseZooKeeperCluster(); err != nil {
			return err
		}
		s.useAdvertisedHost()
		s.ignore(zooKeeperKey, "klamm needs no ZooKeeper. This node is a cluster by itself, and does not join other brokers")
	}
	s.chooseListeners(fromZooKeeper)
	s.addControllerListener()
	return nil
}

// keepEarlierData ignores the KAFKA_CFG_ variables that would separate a node from its data. Earlier
// releases did not read them on a single node.
func (s *imageSettings) keepEarlierData() {
	meta, err := ReadVerbatim(filepath.Join(s.root, s.dataDir, "meta.properties"))
	if err != nil || meta["node.id"] == "" {
		return // the start reports a directory that it cannot use
	}
	id := meta["node.id"]
	reason := fmt.Sprintf("this is node %s, which has its data in %s", id, s.dataDir)
	for _, kept := range [][2]string{{"node.id", id}, {"broker.id", id}, {"log.dirs", s.dataDir}} {
		key, value := kept[0], kept[1]
		if s.given[key].Line == bitnamiLine && s.text(key) != value {
			s.ignore(key, reason)
		}
	}
	if !s.has("log.dirs") {
		s.defaults["node.id"] = id
	}
}

// refuseZooKeeperCluster refuses a new node that looks like one of several brokers. Each of those
// would become a cluster of its own, and clients of all of them would see different records.
func (s *imageSettings) refuseZooKeeperCluster() error {
	if s.dataDirIsUsed() {
		return nil
	}
	prefix := envPrefix
	if s.given[zooKeeperKey].Line == bitnamiLine {
		prefix = envName(bitnamiPrefix)
	}
	for _, key := range []string{"broker.id", "offsets.topic.replication.factor", "default.replication.factor"} {
		if n, _ := strconv.Atoi(s.text(key)); n > 1 {
			return fmt.Errorf("%s=%d: this looks like one of several brokers that share a ZooKeeper, and klamm has no ZooKeeper mode. For a single node, set it to 1. "+
				"For a cluster, replace %[3]sZOOKEEPER_CONNECT on each node with %[3]sPROCESS_ROLES=broker,controller, %[3]sCONTROLLER_LISTENER_NAMES=CONTROLLER and "+
				"%[3]sCONTROLLER_QUORUM_VOTERS=ID@HOST:29093,... for all nodes; add CONTROLLER://:29093 to %[3]sLISTENERS, and CONTROLLER:PLAINTEXT to %[3]sLISTENER_SECURITY_PROTOCOL_MAP",
				s.source(key), n, prefix)
		}
	}
	return nil
}

// useAdvertisedHost translates the keys that preceded advertised.listeners.
func (s *imageSettings) useAdvertisedHost() {
	host := s.text("advertised.host.name")
	if host == "" || s.has("advertised.listeners") || s.has("listeners") {
		return
	}
	port := cmp.Or(s.text("port"), "9092")
	s.defaults["listeners"] = "PLAINTEXT://:" + port
	advertised := "PLAINTEXT://" + host + ":" + cmp.Or(s.text("advertised.port"), port)
	s.given["advertised.listeners"] = properties.Property{Key: "advertised.listeners", Value: advertised, Line: imageLine}
	for _, key := range []string{"advertised.host.name", "advertised.port", "port"} {
		delete(s.given, key)
	}
}

// chooseListeners decides where the image's single listener on port 9092 gives way to the variables.
func (s *imageSettings) chooseListeners(fromZooKeeper bool) {
	isPlaintext := func(l Listener) bool { return l.Name == "PLAINTEXT" }
	advertised := validListeners(s.text("advertised.listeners"))
	onlyPlaintext := len(advertised) == 1 && isPlaintext(advertised[0])
	derived := s.given["listeners"].Line == derivedLine
	switch {
	case derived && onlyPlaintext && !fromZooKeeper:
		// A port mapping may lead from the advertised port to 9092. Confluent's image binds the advertised one.
		delete(s.given, "listeners")
	case !s.has("listeners") && !onlyPlaintext && len(advertised) > 0:
		s.defaults["listeners"] = anyHost().ReplaceAllString(s.text("advertised.listeners"), "://0.0.0.0:")
	}
	if fromZooKeeper || !slices.ContainsFunc(validListeners(s.text("listeners")), isPlaintext) {
		delete(s.defaults, "advertised.listeners") // as in Kafka, the node advertises its host name
	}
}

// addControllerListener binds the controller to a loopback port that no listener has, unless the
// variables have a controller listener.
func (s *imageSettings) addControllerListener() {
	names := splitList(strings.ToUpper(s.text("controller.listener.names")))
	listeners := validListeners(s.text("listeners"))
	if len(names) == 0 || len(listeners) == 0 {
		return // the checks name the variable
	}
	controller := Listener{Name: names[0], Host: "localhost", Port: 9093}
	if i := slices.IndexFunc(listeners, func(l Listener) bool { return l.Name == controller.Name }); i >= 0 {
		controller.Port = listeners[i].Port
		if !isWildcard(listeners[i].Host) {
			controller.Host = listeners[i].Host
		}
	} else {
		for slices.ContainsFunc(listeners, func(l Listener) bool { return l.Port == controller.Port }) {
			controller.Port++
		}
		s.change("listeners", s.text("listeners")+","+controller.String())
	}
	s.defaults["controller.quorum.voters"] = s.text("node.id") + "@" + controller.Address()

	// A listener that other hosts can reach is plain text only if the variables say so.
	mapping := cmp.Or(s.text(protocolMapKey), staticIndex[protocolMapKey].Default)
	protocols, err := parseProtocolMap(mapping)
	isOurs := !slices.ContainsFunc(validListeners(s.given["listeners"].Value), func(l Listener) bool { return l.Name == controller.Name && l.Host != "localhost" })
	if err == nil && protocols[controller.Name] == "" && isOurs {
		s.change(protocolMapKey, mapping+","+controller.Name+":PLAINTEXT")
	}
}
