package mirrorstate

import (
	"fmt"
	"strings"
	"sync"

	"github.com/klamm/klamm/metadata"
)

// maxChangeBytes limits a Change as JSON. MaxChangeItems topics with their configs, and as many notes, fit.
const maxChangeBytes = 4 << 20

// DecodeChange reads the Change of a request, and checks its size.
func DecodeChange(text []byte) (Change, error) {
	if len(text) > maxChangeBytes {
		return Change{}, fmt.Errorf("it has %d bytes, but at most %d are allowed", len(text), maxChangeBytes)
	}
	c, err := Decode[Change](text)
	notes := 0
	for _, t := range c.TopicChanges {
		notes += len(t.Notes)
	}
	items := len(c.TopicChanges) + len(c.GroupConfigs)
	if err == nil && max(items, notes) > MaxChangeItems {
		err = fmt.Errorf("it has %d topics and %d notes, but at most %d of each are allowed", items, notes, MaxChangeItems)
	}
	return c, err
}

// Action says in a few words what the change does to the mirror itself, or returns "".
func (c Change) Action() string {
	var verbs []string
	if c.Create != nil {
		verbs = append(verbs, "created")
	}
	if c.Topics != nil || c.Groups != nil || c.Overrides != nil {
		verbs = append(verbs, "altered")
	}
	switch {
	case c.Delete:
		verbs = append(verbs, "deleted")
	case c.Paused == nil:
	case *c.Paused:
		verbs = append(verbs, "paused")
	default:
		verbs = append(verbs, "resumed")
	}
	return strings.Join(verbs, " and ")
}

// Reservations returns a function that names the mirror which may yet create a topic, or returns "".
// Nothing creates such a topic automatically, because the mirror skips a name that exists. A mirror
// whose topics are all promoted has done its work, and reserves nothing.
func Reservations(img *metadata.Image) func(topic string) (mirror string) {
	mirrors := All(img)
	reserves := make([]func(string) bool, len(mirrors))
	for i, d := range mirrors {
		creates := Creator(img, d)
		promoted := sync.OnceValue(func() bool { return isPromoted(img, d.Name) }) // it reads all topics
		reserves[i] = func(topic string) bool { return creates(topic) && !promoted() }
	}
	return func(topic string) string {
		for i, d := range mirrors {
			if reserves[i](topic) {
				return d.Name
			}
		}
		return ""
	}
}

// isPromoted reports whether a mirror has topics, and all are promoted.
func isPromoted(img *metadata.Image, mirror string) (promoted bool) {
	for _, t := range Topics(img) {
		if t.Mirror != mirror {
			continue
		}
		if t.State != Promoted {
			return false
		}
		promoted = true
	}
	return promoted
}
