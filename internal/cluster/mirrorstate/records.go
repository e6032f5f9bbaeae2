package mirrorstate

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/klamm/klamm/metadata"
)

// This file has the records of a mirror's resource beside its definition. They hold what must outlast
// a broker's memory, and concerns topics that this cluster may not have.

const (
	// ProblemsKey has the problems that the mirror found when it last saw its source.
	ProblemsKey = KeyPrefix + "problems"
	// MaxProblems limits that list, so that it fits into one record.
	MaxProblems = 20
	// MaxRecopyBytes limits a Recopy as JSON, which is about 30,000 positions.
	MaxRecopyBytes = 3 << 20

	promotedPrefix = KeyPrefix + "promoted."
	recopyPrefix   = KeyPrefix + "recopy."
)

// Resource returns the resource of a mirror.
func Resource(mirror string) metadata.Resource {
	return metadata.Resource{Type: ResourceType, Name: mirror}
}

// Problem is a finding about a topic or a group. Only a principal that may describe both gets the text.
type Problem struct {
	Topic string `json:"topic,omitempty"`
	Group string `json:"group,omitempty"`
	Text  string `json:"text"`
}

// KnownProblems returns what ProblemsKey has.
func KnownProblems(img *metadata.Image, mirror string) []Problem {
	problems, _ := lookup[[]Problem](img, Resource(mirror), ProblemsKey)
	return problems
}

// PromotedKey names the record that a promotion leaves for a topic. It keeps the mirror from copying the
// topic again after its deletion. A failover leaves none, because a deletion may end its rehearsal.
func PromotedKey(topic string) string { return promotedPrefix + topic }

// WasPromoted reports whether a mirror has the record of PromotedKey.
func WasPromoted(img *metadata.Image, mirror, topic string) bool {
	_, found := img.Config(Resource(mirror), PromotedKey(topic))
	return found
}

// Recopy asks for a new copy of a topic, whatever the pattern selects. A command records it before it
// deletes the topic. The mirror removes it once the new copy has the positions.
type Recopy struct {
	Topic string `json:"topic"`
	// ReplacedID is the local ID of the copy that is deleted, or empty if there is none.
	ReplacedID string `json:"replacedId,omitempty"`
	// Positions are those of the groups that have moved here, as package mirrorgroups encodes them.
	// They apply only to a copy of the source's topic with SourceID.
	Positions json.RawMessage `json:"positions,omitempty"`
	SourceID  string          `json:"sourceId,omitempty"`
}

// RecopyKey names one part of a Recopy's JSON, which can exceed one record.
func RecopyKey(topic string, part int) string { return recopyPrefix + topic + "/" + strconv.Itoa(part) }

// FindRecopy returns the unfinished Recopy of a topic.
func FindRecopy(img *metadata.Image, mirror, topic string) (r Recopy, found bool) {
	var text []byte
	for part := 0; ; part++ {
		value, exists := img.Config(Resource(mirror), RecopyKey(topic, part))
		if !exists {
			found = part > 0 && json.Unmarshal(text, &r) == nil
			return r, found
		}
		text = append(text, value...)
	}
}

// RecordedTopics returns the topics that have a record of a promotion, and those that have a Recopy.
func RecordedTopics(img *metadata.Image, mirror string) (promoted, recopied []string) {
	for key := range img.Configs(Resource(mirror)) {
		if topic, ok := strings.CutPrefix(key, promotedPrefix); ok {
			promoted = append(promoted, topic)
		}
		if rest, ok := strings.CutPrefix(key, recopyPrefix); ok && strings.HasSuffix(rest, "/0") {
			recopied = append(recopied, strings.TrimSuffix(rest, "/0"))
		}
	}
	return promoted, recopied
}

// Creator returns a test whether a mirror creates a topic that the source has and this cluster lacks.
func Creator(img *metadata.Image, d Definition) func(topic string) bool {
	selects := d.Selector()
	return func(topic string) bool {
		_, isRecopied := img.Config(Resource(d.Name), RecopyKey(topic, 0))
		return isRecopied || (selects(topic) && !WasPromoted(img, d.Name, topic))
	}
}
