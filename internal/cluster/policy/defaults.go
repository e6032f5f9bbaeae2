package policy

import (
	"slices"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
)

// uncleanKey is the one topic config whose default in a controller's file takes effect.
const uncleanKey = "unclean.leader.election.enable"

// Value is a topic config's value on some node.
type Value struct {
	Text string
	// guessed is set if the value depends on the unknown file of node.
	guessed bool
	node    protocol.NodeID
}

// Inherited returns the distinct defaults that the nodes have for a topic config.
type Inherited func(key string) []Value

// NodeDefaults holds the layers below a topic's own configs on one node.
type NodeDefaults struct {
	Node   protocol.NodeID
	Layers config.Layers
	// IsController is set for the controller of a node. The broker of a combined node has its own entry.
	IsController bool
	// FileUnknown is set for a node of Kafka or of an earlier release. Layers.Static is then a guess,
	// which the rules accept so that they work during a migration. A protection does not.
	FileUnknown bool
}

func (d NodeDefaults) reads(key string) bool { return !d.IsController || key == uncleanKey }

func (d NodeDefaults) value(key *config.Key) Value {
	if !d.FileUnknown {
		return Value{Text: key.Resolve(d.Layers).Value}
	}
	set := key.ResolveUnchecked(d.Layers)
	if set.Source == config.FromBroker || set.Source == config.FromBrokerDefault || len(key.Synonyms) == 0 {
		return Value{Text: set.Value}
	}
	return Value{Text: set.Value, guessed: true, node: d.Node}
}

// Defaults holds the defaults of all nodes.
type Defaults []NodeDefaults

// Inherited returns the distinct defaults of a topic config.
func (d Defaults) Inherited(name string) (values []Value) {
	key, _ := config.TopicKey(name)
	for _, node := range d {
		value := node.value(key)
		isSame := func(v Value) bool { return v.Text == value.Text && v.guessed == value.guessed }
		if node.reads(name) && !slices.ContainsFunc(values, isSame) {
			values = append(values, value)
		}
	}
	return values
}
