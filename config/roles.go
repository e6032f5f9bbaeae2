package config

import (
	"slices"
	"strings"
)

// Role says in which nodes' files a key takes effect.
type Role int8

// The roles of keys.
const (
	EachNode    Role = iota // the key is about the node itself, or has no effect anywhere
	Brokers                 // a node that is only a controller ignores it
	Controllers             // the active controller decides by it for the whole cluster
	AllNodes                // each role does its part, so all files must agree
)

// rolePatterns assign each honoured key to a role. A pattern is a key, or a prefix that ends in a
// dot. The longest one that matches counts.
var rolePatterns = [...]map[string]bool{
	EachNode: words(`advertised.listeners broker.id broker.rack config.providers connection. connections. controller.
cordoned.log.dirs inter.broker. internal.metadata. klamm.allow. klamm.audit.log. klamm.format. klamm.image. klamm.metrics.
klamm.quorum. listener. listeners log.dir log.dirs max.connection. max.connections max.connections. metadata. node.id
process.roles queued. quota. request. sasl. security. server. socket. ssl.`),
	Brokers: words(`add.partitions. alter.log.dirs. auto.create. broker.heartbeat. compression. controlled.shutdown. errors.
fetch. follower. group. initial.broker. klamm.backup. klamm.create. klamm.fetch. klamm.follower. klamm.metrics.lag.
klamm.mirror. klamm.remote. klamm.scrub. log. max.decompressed. max.incremental. max.request. message. num.recovery.
num.replica. offset. offsets. producer. remote. replica. replication. share. transaction. transactional.`),
	Controllers: words(`auto.leader. broker.session. controller.performance. controller.quota. default.replication.factor
delegation.token. delete.topic.enable klamm.policy. leader.imbalance. metadata.max.idle. min.insync.replicas
num.partitions unclean.leader.election.interval.ms`),
	AllNodes: words(`allow.everyone.if.no.acl.found authorizer.class.name delegation.token.secret.key klamm.audit.log
klamm.fast.failure.detection super.users unclean.leader.election.enable`),
}

// RoleOf returns the role of a key of the static configuration.
func RoleOf(name string) Role {
	if key := staticIndex[name]; key == nil || key.Support != honoured {
		return EachNode
	}
	role, _ := matchRole(name)
	return role
}

func matchRole(name string) (Role, bool) {
	for pattern := name; pattern != ""; {
		for role, patterns := range rolePatterns {
			if patterns[pattern] {
				return Role(role), true
			}
		}
		pattern = pattern[:strings.LastIndexByte(pattern[:len(pattern)-1], '.')+1]
	}
	return EachNode, false
}

// withheldValue takes the place of a value that may be secret, or may differ between nodes.
const withheldValue = "set"

// maxSharedValueBytes keeps a registration small. Only patterns and topic policies can have longer values.
const maxSharedValueBytes = 1024

// Shared returns the settings of the file that concern other nodes too. It gives the values of
// numbers, fixed choices, defaults, patterns and topic policies. Of any other key it says only that it is set.
func (c *Config) Shared() map[string]string {
	shared := make(map[string]string)
	for name, text := range c.Static {
		if RoleOf(name) == EachNode {
			continue
		}
		key := staticIndex[name]
		value := key.Normalize(text)
		if len(value) > maxSharedValueBytes || (value != key.Default && !key.hasPublicValues()) {
			value = withheldValue
		}
		shared[name] = value
	}
	return shared
}

func (k *Key) hasPublicValues() bool {
	_, isChoice := k.Valid.(oneOf)
	isText := slices.Contains([]Type{String, List, Class, Password}, k.Type)
	return !isText || isChoice || inheritingKeys[k.Name].key != nil || IsTopicPattern(k.Name) || strings.HasPrefix(k.Name, PolicyPrefix)
}

// Effective returns the setting that decides what a key of the static configuration controls. For
// log.retention.hours that is log.retention.ms, whichever synonym is set. It returns the zero Setting
// for an unknown key.
func (l Layers) Effective(name string) Setting {
	if key := inheritingKeys[name].key; key != nil {
		set := key.Resolve(l)
		set.Name, set.Value = key.Synonyms[0].Name, key.Normalize(set.Value)
		return set
	}
	key, known := staticIndex[name]
	if !known {
		return Setting{}
	}
	set, isSet := l.brokerSetting(name, true)
	if !isSet {
		set = Setting{Name: name, Value: key.Default, Null: key.Null, Source: FromDefault}
	}
	set.Value = key.Normalize(set.Value)
	return set
}
