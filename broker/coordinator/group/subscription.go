package group

import (
	"encoding/binary"
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// changeOf names what a static member's successor has brought that needs a new assignment, or
// returns "". Owned partitions and the assignor's data differ after every restart, and do not count.
func (g *group) changeOf(before, after *member) string {
	if g.selectProtocol() != g.protocolName() {
		return "other assignors"
	}
	old, next := before.metadata(g.protocolName()), after.metadata(g.protocolName())
	oldTopics, nextTopics := make(map[string]struct{}), make(map[string]struct{})
	switch {
	case g.protocolType != consumerType || !readTopics(old, oldTopics) || !readTopics(next, nextTopics):
		return "" // only the members understand this metadata
	case !maps.Equal(oldTopics, nextTopics):
		return "other topics"
	case readRack(old) != readRack(next):
		return "another rack"
	}
	return ""
}

// readRack returns the rack in a consumer's metadata (KIP-881), or "" if it has none.
func readRack(p []byte) string {
	var subscribed kmsg.ConsumerMemberMetadata
	if subscribed.ReadFrom(p) != nil {
		return ""
	}
	return orEmpty(subscribed.Rack)
}

// subscriptions are the topics that the members subscribe to, as far as they are
// consumers whose metadata can be read; nil where that is not known.
func (g *group) subscriptions() map[string]struct{} {
	if g.protocolType != consumerType {
		return nil
	}
	topics := make(map[string]struct{})
	if len(g.members) == 0 {
		return topics
	}
	if g.protocol == nil {
		return nil
	}
	for _, m := range g.members {
		if !readTopics(m.metadata(*g.protocol), topics) {
			return nil
		}
	}
	return topics
}

// readTopics adds the topics of a consumer's metadata, of which only the
// beginning is looked at. Layout (ConsumerProtocolSubscription.json, all
// versions):
//
//	0 version  int16
//	2 topics   int32 count, each an int16 length and the name
//	  user data and what later versions add
func readTopics(p []byte, topics map[string]struct{}) bool {
	if len(p) < 6 || int16(binary.BigEndian.Uint16(p)) < 0 {
		return false
	}
	count := int32(binary.BigEndian.Uint32(p[2:]))
	p = p[6:]
	if count < 0 {
		return false
	}
	for range count {
		if len(p) < 2 {
			return false
		}
		n := int(int16(binary.BigEndian.Uint16(p)))
		if n < 0 || n > len(p)-2 {
			return false
		}
		topics[string(p[2:2+n])] = struct{}{}
		p = p[2+n:]
	}
	return true
}
