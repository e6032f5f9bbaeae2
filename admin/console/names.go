package console

import (
	"strings"
	"time"

	g "maragu.dev/gomponents"
)

// A name up to shortName bytes stays on one line. A word beyond longWord bytes can be wider than
// a phone, and is the only thing that may break anywhere, if its capitals are not enough.
const (
	shortName = 24
	longWord  = 32
)

// separators are the characters after which a long name may break.
const separators = "._-/:,="

// breakable is a name, or text with names in it. A long name may break after a separator.
func breakable(text string) (nodes g.Group) {
	plain := 0 // the start of the text that has no node yet
	for start := 0; start < len(text); {
		name, _, _ := strings.Cut(text[start:], " ")
		if len(name) > shortName {
			nodes = append(nodes, group(text[plain:start], longName(name)))
			plain = start + len(name)
		}
		start += len(name) + 1
	}
	return append(nodes, group(text[plain:]))
}

func longName(name string) (nodes g.Group) {
	if _, err := time.Parse(time.RFC3339, strings.Trim(name, "(),.:;")); err == nil {
		return group(el("span.whole", name))
	}
	isWord := func(r rune) bool { return !strings.ContainsRune(separators, r) }
	for name != "" {
		// Leading separators, as in __consumer_offsets, stay with their word.
		rest := strings.TrimLeft(strings.TrimLeftFunc(strings.TrimLeft(name, separators), isWord), separators)
		word := name[:len(name)-len(rest)]
		nodes = append(nodes, choose[g.Node](len(word) > longWord, el("span.anywhere", atCapitals(word)), group(word)))
		if name = rest; name != "" {
			nodes = append(nodes, el("wbr"))
		}
	}
	return nodes
}

// atCapitals lets a word such as SettlementReconciliation break between its parts.
func atCapitals(word string) (nodes g.Group) {
	start := 0
	for i := 1; i < len(word); i++ {
		if 'a' <= word[i-1] && word[i-1] <= 'z' && 'A' <= word[i] && word[i] <= 'Z' {
			nodes, start = append(nodes, group(word[start:i], el("wbr"))), i
		}
	}
	return append(nodes, group(word[start:]))
}

// named is the name of a topic, a group or the like. A short one does not even break at a hyphen.
func named(name string) g.Node {
	return choose[g.Node](len(name) > shortName, breakable(clip(name)), el("span.whole", name))
}

func topicLink(name string) g.Node { return nameLink(to("/topic", "name", name), name) }

func groupLink(id string) g.Node { return nameLink(to("/group", "id", id), groupName(id)) }

func groupName(id string) string { return choose(id == "", "(empty ID)", id) }

// isInternal goes by the convention, for lists that have only the names of topics.
func isInternal(topic string) bool { return strings.HasPrefix(topic, "__") }

// usersFirst orders internal topics after all others.
func usersFirst(a, b string) int { return choose(isInternal(a), 1, 0) - choose(isInternal(b), 1, 0) }
