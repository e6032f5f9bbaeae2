package inspect

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata"
)

// Show prints an image, or the part of it at a path, as an indented tree or as
// one JSON object. The path can also be users/NAME, or any text that ParseObjects takes.
// A topic or a broker that the path names includes its configs.
func Show(w io.Writer, img *metadata.Image, path string, opts Options) error {
	node, found, ok := locate(img, path, opts)
	if !ok {
		return fmt.Errorf("there is no %s at offset %d", path, img.Offset())
	}
	out := bufio.NewWriter(w)
	if opts.JSON {
		writeJSON(out, node, "")
		fmt.Fprintln(out)
	} else {
		writeTree(out, node, "/"+strings.Trim(found, "/"), "", opts)
	}
	return out.Flush()
}

// Exists reports whether an image has an object or a value at a path, as Show takes it. The digest does not count.
func Exists(img *metadata.Image, path string) bool {
	_, ok := Resolve(img, path)
	return ok
}

// Resolve returns the elements of the path that Show prints for a name, such as topics, orders,
// partitions and 0 for orders-0. Like Exists, it reports whether the image has that path.
func Resolve(img *metadata.Image, name string) (path []string, ok bool) {
	_, found, ok := locate(img, name, Options{NoDigest: true})
	return pathElements(found), ok
}

func pathElements(path string) []string {
	return strings.FieldsFunc(path, func(c rune) bool { return c == '/' })
}

// locate returns the node that a text names, and its path.
func locate(img *metadata.Image, text string, opts Options) (_ *Node, path string, ok bool) {
	root := tree(img, opts)
	if opts.NoDigest {
		root.child("image").remove("digest")
	}
	paths := []string{text}
	objects, _ := ParseObjects(text) // a path can lead to something other than an object
	for _, o := range objects {
		paths = append(paths, o.path())
	}
	for _, path := range paths {
		from := root
		switch names := pathElements(path); {
		case len(names) > 0 && names[0] == "users":
			from = usersTree(img, opts)
		case len(names) > 1 && (names[0] == "topics" || names[0] == "brokers"):
			from = ownerWithConfigs(root, names[0], names[1])
		}
		if node, ok := from.Find(path); ok {
			return node, path, true
		}
	}
	return nil, "", false
}

func writeTree(out *bufio.Writer, n *Node, path, indent string, opts Options) {
	if text, ok := n.line(path); ok {
		fmt.Fprintf(out, "%s%s\n", indent, text)
		return
	}
	for _, c := range n.Nodes {
		c = c.built()
		below := path + "/" + c.Name
		if text, ok := c.line(below); ok {
			if opts.Units && strings.HasPrefix(below, "/configs/") {
				text = grammar.WithUnit(c.Name, text)
			}
			fmt.Fprintf(out, "%s%s: %s\n", indent, c.Name, text)
			continue
		}
		fmt.Fprintf(out, "%s%s\n", indent, c.Name)
		writeTree(out, c, below, indent+"  ", opts)
	}
}

// line returns the text of a node that prints on one line: a value or an ACL.
func (n *Node) line(path string) (text string, ok bool) {
	if len(n.Nodes) == 0 {
		return inWords(path, n.Value), true
	}
	if n.index["permissionType"] == nil {
		return "", false
	}
	fields := map[string]string{}
	for _, c := range n.Nodes {
		fields[c.Name] = c.Value
	}
	return aclOfFields(fields)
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
		writeJSON(out, c.built(), indent+"  ")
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
	return diff(treeAgainst(from, to), treeAgainst(to, from))
}

// treeAgainst returns the state of img without the topics and partitions that other has too. They
// are most of a large cluster's state, and a diff need not format them.
func treeAgainst(img, other *metadata.Image) *Node {
	root := &Node{}
	root.placeAll(img, Options{}, nil)
	for t := range img.Topics() {
		twin, exists := other.Topic(t.Name)
		if twin == t {
			continue
		}
		exists = exists && twin.ID == t.ID
		differs := func(_ *metadata.Topic, p *metadata.Partition) bool {
			if !exists {
				return true
			}
			same, ok := twin.Partition(p.ID)
			return !ok || !isSamePartition(p, same)
		}
		changed := !exists || twin.NumPartitions() != t.NumPartitions()
		for p := range t.Partitions() {
			changed = changed || differs(t, p)
		}
		if changed {
			root.child("topics").child(nodeName(t.Name)).build = func() *Node { return topicTree(t, differs) }
		}
	}
	return root
}

// isSamePartition compares every field. Reflection would take seconds for millions of partitions.
func isSamePartition(a, b *metadata.Partition) bool {
	return a.ID == b.ID && a.Leader == b.Leader && a.LeaderRecovery == b.LeaderRecovery &&
		a.LeaderEpoch == b.LeaderEpoch && a.PartitionEpoch == b.PartitionEpoch && a.UncleanEpoch == b.UncleanEpoch &&
		slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.Directories, b.Directories) &&
		slices.Equal(a.AddingReplicas, b.AddingReplicas) && slices.Equal(a.RemovingReplicas, b.RemovingReplicas) &&
		slices.Equal(a.ISR, b.ISR) && slices.Equal(a.FormerISR, b.FormerISR) &&
		slices.Equal(a.ELR, b.ELR) && slices.Equal(a.LastKnownELR, b.LastKnownELR) &&
		slices.Equal(a.UncleanElections, b.UncleanElections)
}

// Settings returns all values of an image except those of partitions, as changes from nothing.
// An ACL is one value, as in JoinACLs.
func Settings(img *metadata.Image) []Change {
	root := &Node{}
	root.placeAll(img, Options{}, func(*metadata.Topic, *metadata.Partition) bool { return false })
	return JoinACLs(diff(&Node{}, root))
}

// Text returns the two values for display, with enums, versions and times in words. An absent one
// is empty.
func (c Change) Text() (from, to string) { return inWords(c.Path, c.From), inWords(c.Path, c.To) }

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

// DiffHeading returns the two lines that name the compared images, without a final line feed.
func DiffHeading(from, to *metadata.Image) string {
	return fmt.Sprintf("--- offset %d epoch %d\n+++ offset %d epoch %d", from.Offset(), from.Epoch(), to.Offset(), to.Epoch())
}

// ShowDiff prints all differences between two images with ShowChanges.
func ShowDiff(w io.Writer, from, to *metadata.Image) error {
	return ShowChanges(w, from, to, Diff(from, to))
}

// ShowChanges prints the DiffHeading and a selection from Diff, one line per value: "-" for the
// old value and "+" for the new.
func ShowChanges(w io.Writer, from, to *metadata.Image, changes []Change) error {
	out := bufio.NewWriter(w)
	fmt.Fprintln(out, DiffHeading(from, to))
	for _, c := range JoinACLs(changes) {
		before, after := c.Text()
		if c.From != "" {
			fmt.Fprintf(out, "-%s: %s\n", c.Path, before)
		}
		if c.To != "" {
			fmt.Fprintf(out, "+%s: %s\n", c.Path, after)
		}
	}
	return out.Flush()
}

// ShowDiffJSON prints all differences between two images with ShowChangesJSON.
func ShowDiffJSON(w io.Writer, from, to *metadata.Image) error {
	return ShowChangesJSON(w, from, to, Diff(from, to))
}

// ShowChangesJSON prints a selection from Diff as one JSON object. An absent value is null.
func ShowChangesJSON(w io.Writer, from, to *metadata.Image, changes []Change) error {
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
	}{of(from), of(to), jsonChanges(changes)})
	return out.Flush()
}
