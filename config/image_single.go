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
	hasData := s.keepEarlierData()
	if s.text("broker.id") == "-1" { // ZooKeeper was to choose one
		delete(s.given, "broker.id")
	}
	if s.has("broker.id") {
		s.defaults["node.id"] = s.text("broker.id")
	}
	s.fromZooKeeper = s.has(zooKeeperKey)
	if s.fromZooKeeper {
		if err := s.refuseZooKeeperCluster(); err != nil && !hasData {
			return err
		}
		s.useAdvertisedHost()
		s.useBuiltInAuthorizer()
		s.ignore(zooKeeperKey, "klamm needs no ZooKeeper. This node is a cluster by itself, and does not join other brokers")
	}
	s.chooseListeners()
	_, found := s.controllerListener()
	if len(splitList(s.text("controller.quorum.voters"))) > 1 && (!found || !s.has("listeners")) {
		return fmt.Errorf("%s lists several nodes, but this one has no roles and would serve as a controller only on localhost; set %[2]sPROCESS_ROLES, %[2]sLISTENERS and %[2]sCONTROLLER_LISTENER_NAMES",
			s.source("controller.quorum.voters"), s.prefixOf("controller.quorum.voters"))
	}
	s.addControllerListener()
	return nil
}

// prefixOf returns the start of the variable that sets a key.
func (s *imageSettings) prefixOf(key string) string {
	if s.given[key].Line == properties.LineBitnami {
		return envName(bitnamiPrefix)
	}
	return envPrefix
}

// nodeIDIn returns the node ID in the first of a list of directories, or nothing. The start reports a
// directory that it cannot read.
func (s *imageSettings) nodeIDIn(dirs string) string {
	first, _, _ := strings.Cut(dirs, ",")
	meta, _ := ReadVerbatim(filepath.Join(s.root, trim(first), "meta.properties"))
	return meta["node.id"]
}

// keepEarlierData ignores the KAFKA_CFG_ variables that would separate a node from its data, because
// earlier releases did not read them on a single node. It reports whether there is such data.
func (s *imageSettings) keepEarlierData() bool {
	isNewlyRead := func(key string) bool { return s.given[key].Line == properties.LineBitnami }
	dirs := s.text("log.dirs")
	if isNewlyRead("log.dirs") {
		dirs = s.dataDir
	}
	id := s.nodeIDIn(dirs)
	if id == "" {
		return false
	}
	reason := fmt.Sprintf("this is node %s, which has its data in %s", id, dirs)
	for _, key := range []string{"log.dirs", "metadata.log.dir"} {
		if isNewlyRead(key) && s.nodeIDIn(s.text(key)) != id {
			s.ignore(key, reason)
		}
	}
	for _, key := range []string{"node.id", "broker.id"} {
		if isNewlyRead(key) && s.text(key) != id {
			s.ignore(key, reason)
			s.defaults["node.id"] = id
		}
	}
	const votersKey = "controller.quorum.voters"
	if voters := splitList(s.text(votersKey)); isNewlyRead(votersKey) && (len(voters) != 1 || !strings.HasPrefix(voters[0], id+"@")) {
		s.ignore(votersKey, reason)
	}
	return true
}

// refuseZooKeeperCluster refuses a new node that looks like one of several brokers. Each of those
// would become a cluster of its own, and clients of all of them would see different records.
func (s *imageSettings) refuseZooKeeperCluster() error {
	for _, key := range []string{"broker.id", "node.id", "offsets.topic.replication.factor", "default.replication.factor"} {
		if n, _ := strconv.Atoi(s.text(key)); n > 1 && s.has(key) {
			return fmt.Errorf("%s=%d: this looks like one of several brokers that share a ZooKeeper, and klamm has no ZooKeeper mode. For a single node, set it to 1. "+
				"For a cluster, replace %[3]sZOOKEEPER_CONNECT on each node with %[3]sPROCESS_ROLES=broker,controller, %[3]sCONTROLLER_LISTENER_NAMES=CONTROLLER and "+
				"%[3]sCONTROLLER_QUORUM_VOTERS=ID@HOST:29093,... for all nodes; add CONTROLLER://:29093 to %[3]sLISTENERS, and CONTROLLER:PLAINTEXT to %[3]sLISTENER_SECURITY_PROTOCOL_MAP. "+
				"Then give all nodes new volumes, because one that has started alone cannot join the others",
				s.source(key), n, s.prefixOf(zooKeeperKey))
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
	s.given["advertised.listeners"] = properties.Property{Key: "advertised.listeners", Value: advertised, Line: properties.LineImage}
	for _, key := range []string{"advertised.host.name", "advertised.port", "port"} {
		delete(s.given, key)
	}
}

// useBuiltInAuthorizer replaces an authorizer that needs ZooKeeper. It does so at every start, because
// the variables stay the same once the node has data. A node that klamm.allow.unsupported lets run
// without an authorizer stays that way, since its clients have no ACLs.
func (s *imageSettings) useBuiltInAuthorizer() {
	class := s.text(authorizerKey)
	if !isZooKeeperAuthorizer(class) || slices.Contains(splitList(s.text(allowKey)), authorizerKey) {
		return
	}
	s.change(authorizerKey, standardAuthorizer)
	text := fmt.Sprintf("%s: using the built-in %s in place of %s. ACLs in ZooKeeper do not apply; add them with klamm acl add",
		s.source(authorizerKey), standardAuthorizer, class)
	if !strings.EqualFold(s.text(allowEveryoneKey), "true") {
		// The broker's own error advises super.users, without this consequence.
		text += ". The broker reaches its controller as User:ANONYMOUS, unless the controller listener authenticates it. " +
			"Adding that principal to super.users gives full access to every client that does not authenticate"
	}
	s.warnings = append(s.warnings, Warning{authorizerKey, text})
}

// chooseListeners decides where the image's single listener on port 9092 gives way to the variables.
func (s *imageSettings) chooseListeners() {
	isPlaintext := func(l Listener) bool { return l.Name == "PLAINTEXT" }
	advertised := validListeners(s.text("advertised.listeners"))
	onlyPlaintext := len(advertised) == 1 && isPlaintext(advertised[0])
	derived := s.given["listeners"].Line == properties.LineDerived
	switch {
	case derived && onlyPlaintext && !s.fromZooKeeper:
		// A port mapping may lead from the advertised port to 9092. Confluent's image binds the advertised one.
		delete(s.given, "listeners")
	case !s.has("listeners") && !onlyPlaintext && len(advertised) > 0:
		s.defaults["listeners"] = anyHost().ReplaceAllString(s.text("advertised.listeners"), "://0.0.0.0:")
	}
	if s.fromZooKeeper || !slices.ContainsFunc(validListeners(s.text("listeners")), isPlaintext) {
		delete(s.defaults, "advertised.listeners") // as in Kafka, the node advertises its host name
	}
}

// controllerListener returns the listener on which the node is a controller. If there is none, the
// result has only its name.
func (s *imageSettings) controllerListener() (_ Listener, found bool) {
	name, _, _ := strings.Cut(strings.ToUpper(s.text("controller.listener.names")), ",")
	for _, l := range validListeners(s.text("listeners")) {
		if l.Name == trim(name) {
			return l, true
		}
	}
	return Listener{Name: trim(name)}, false
}

// voteAlone makes this node the only voter, unless the variables name others.
func (s *imageSettings) voteAlone(controller Listener) {
	if isWildcard(controller.Host) {
		controller.Host = "localhost"
	}
	s.defaults["controller.quorum.voters"] = cmp.Or(s.text("node.id"), s.text("broker.id")) + "@" + controller.Address()
}

// addControllerListener binds the controller to a loopback port that no listener has, unless the
// variables have a controller listener.
func (s *imageSettings) addControllerListener() {
	controller, found := s.controllerListener()
	listeners := validListeners(s.text("listeners"))
	if controller.Name == "" || len(listeners) == 0 {
		return // the checks name the variable
	}
	if !found {
		controller.Host, controller.Port = "localhost", 9093
		for slices.ContainsFunc(listeners, func(l Listener) bool { return l.Port == controller.Port }) {
			controller.Port++
		}
		s.change("listeners", s.text("listeners")+","+controller.String())
	}
	s.voteAlone(controller)

	// A listener that other hosts can reach is plain text only if the variables say so.
	mapping := cmp.Or(s.text(protocolMapKey), staticIndex[protocolMapKey].Default)
	protocols, err := parseProtocolMap(mapping)
	if err == nil && protocols[controller.Name] == "" && controller.Host == "localhost" {
		s.change(protocolMapKey, mapping+","+controller.Name+":PLAINTEXT")
	}
}
