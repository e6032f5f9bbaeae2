package config

import (
	"strings"

	"github.com/klamm/klamm/internal/base/grammar"
)

// topicPattern is a regular expression for whole topic names.
type topicPattern struct{}

func (topicPattern) check(key string, v Value) error {
	if _, err := grammar.WholeName(v.Text); err != nil {
		why := err.Error()
		if strings.HasPrefix(v.Text, "*") {
			why += "; write .* for any text"
		}
		return invalid(key, v.Text, why)
	}
	if strings.Contains(v.Text, ",") && !strings.Contains(v.Text, "{") {
		return invalid(key, v.Text, "No topic name has a comma; separate alternatives with |")
	}
	return nil
}

func (topicPattern) String() string { return "a regular expression" }

// IsTopicPattern reports whether a broker key takes a regular expression for whole topic names.
func IsTopicPattern(name string) bool {
	key, known := DynamicKey(name)
	return known && key.Valid == topicPattern{}
}

// checkPattern warns of a pattern in the file that looks like a mistaken glob.
func (r *reader) checkPattern(name string) {
	if !IsTopicPattern(name) {
		return
	}
	if warning := grammar.GlobWarning(r.text(name)); warning != "" {
		r.warn(name, "%s", warning)
	}
}
