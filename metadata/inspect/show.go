package inspect

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// Show prints an image, or the part of it at a path, as an indented tree or as
// one JSON object.
func Show(w io.Writer, img *metadata.Image, path string, opts Options) error {
	root := tree(img, opts)
	if opts.NoDigest {
		root.child("image").remove("digest")
	}
	node, ok := root.Find(path)
	if !ok {
		return fmt.Errorf("there is no %s at offset %d", path, img.Offset())
	}
	out := bufio.NewWriter(w)
	if opts.JSON {
		writeJSON(out, node, "")
		fmt.Fprintln(out)
	} else {
		writeTree(out, node, "")
	}
	return out.Flush()
}

func writeTree(out *bufio.Writer, n *Node, indent string) {
	if len(n.Nodes) == 0 {
		fmt.Fprintf(out, "%s%s\n", indent, plain(n.Value))
		return
	}
	for _, c := range n.Nodes {
		if len(c.Nodes) == 0 {
			fmt.Fprintf(out, "%s%s: %s\n", indent, c.Name, plain(c.Value))
			continue
		}
		fmt.Fprintf(out, "%s%s\n", indent, c.Name)
		writeTree(out, c, indent+"  ")
	}
}

// plain removes the quotes from a string if that is unambiguous.
func plain(value string) string {
	var text string
	if json.Unmarshal([]byte(value), &text) == nil && text != "" && strings.Trim(value, `"`) == text {
		return text
	}
	return value
}

func writeJSON(out *bufio.Writer, n *Node, indent string) {
	if len(n.Nodes) == 0 {
		out.WriteString(cmp.Or(n.Value, "{}"))
		return
	}
	out.WriteString("{")
	for i, c := range n.Nodes {
		if i > 0 {
			out.WriteString(",")
		}
		fmt.Fprintf(out, "\n%s  %s: ", indent, quote(c.Name))
		writeJSON(out, c, indent+"  ")
	}
	fmt.Fprintf(out, "\n%s}", indent)
}

// Change is a value that differs between two images. An absent value is empty.
type Change struct {
	Path     string
	From, To string
}

// Diff returns the differences between two images, sorted by path. Broker epochs are compared like
// all other fields of the records.
func Diff(from, to *metadata.Image) []Change {
	return diff(stateTree(from, sharedWith(to)), stateTree(to, sharedWith(from)))
}

// sharedWith returns a test for the partitions that another image has too. They are most of
// a large cluster's state, and a diff need not format them.
func sharedWith(other *metadata.Image) func(*record.Partition) bool {
	return func(r *record.Partition) bool {
		t, ok := other.TopicByID(r.TopicID)
		if !ok {
			return false
		}
		p, ok := t.Partition(r.PartitionID)
		return ok && reflect.DeepEqual(p.Record(t.ID), r)
	}
}

// Settings returns all values of an image except those of partitions, as changes from nothing.
func Settings(img *metadata.Image) []Change {
	return diff(&Node{}, stateTree(img, func(*record.Partition) bool { return true }))
}

// Text returns the two values for display. An absent one is empty.
func (c Change) Text() (from, to string) { return plain(c.From), plain(c.To) }

func diff(from, to *Node) []Change {
	before, after := from.values(), to.values()
	var changes []Change
	for path, value := range before {
		if now, ok := after[path]; !ok || now != value {
			changes = append(changes, Change{path, value, now})
		}
	}
	for path, value := range after {
		if _, ok := before[path]; !ok {
			changes = append(changes, Change{Path: path, To: value})
		}
	}
	slices.SortFunc(changes, func(a, b Change) int { return comparePaths(a.Path, b.Path) })
	return changes
}

// comparePaths orders paths by name, and numbers by value.
func comparePaths(a, b string) int {
	for a != b {
		nameA, restA, _ := strings.Cut(a, "/")
		nameB, restB, _ := strings.Cut(b, "/")
		if nameA != nameB {
			if isNumber(nameA) && isNumber(nameB) && len(nameA) != len(nameB) {
				return cmp.Compare(len(nameA), len(nameB))
			}
			return strings.Compare(nameA, nameB)
		}
		a, b = restA, restB
	}
	return 0
}

func isNumber(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// ShowDiff prints the differences, one line per value: "-" for the old value and "+" for the new.
func ShowDiff(w io.Writer, from, to *metadata.Image) error {
	out := bufio.NewWriter(w)
	fmt.Fprintf(out, "--- offset %d epoch %d\n+++ offset %d epoch %d\n", from.Offset(), from.Epoch(), to.Offset(), to.Epoch())
	for _, c := range Diff(from, to) {
		if c.From != "" {
			fmt.Fprintf(out, "-%s: %s\n", c.Path, plain(c.From))
		}
		if c.To != "" {
			fmt.Fprintf(out, "+%s: %s\n", c.Path, plain(c.To))
		}
	}
	return out.Flush()
}

// ShowDiffJSON prints the differences as one JSON object. An absent value is null.
func ShowDiffJSON(w io.Writer, from, to *metadata.Image) error {
	type position struct {
		Offset    int64 `json:"offset"`
		Epoch     int32 `json:"epoch"`
		Timestamp int64 `json:"timestamp"`
	}
	of := func(img *metadata.Image) position {
		return position{img.Offset(), int32(img.Epoch()), img.TimestampMs()}
	}
	out := bufio.NewWriter(w)
	writeLine(out, struct {
		From    position     `json:"from"`
		To      position     `json:"to"`
		Changes []jsonChange `json:"changes"`
	}{of(from), of(to), jsonChanges(Diff(from, to))})
	return out.Flush()
}
