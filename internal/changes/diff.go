package changes

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// Diff holds the values that differ between two states, sorted by path.
type Diff struct {
	from, to *metadata.Image
	fields   []inspect.Change
}

// Compare compares two states. A name other than "" selects an object, or a path as inspect.Show takes it.
func Compare(from, to *metadata.Image, name string) (*Diff, error) {
	d := &Diff{from: from, to: to, fields: inspect.Diff(from, to)}
	if strings.Trim(name, "/") == "" {
		return d, nil
	}
	exists := func(name string) bool { return inspect.Exists(to, name) || inspect.Exists(from, name) }
	meanings, _ := inspect.ParseObjects(name) // a path can lead to something other than an object
	if i := slices.IndexFunc(meanings, func(o inspect.Object) bool { return exists(o.String()) }); i >= 0 {
		d.fields = slices.DeleteFunc(d.fields, func(f inspect.Change) bool { return !slices.Contains(d.owners(f.Path), meanings[i].String()) })
		return d, nil
	}
	if !exists(name) && !IsEmpty(from, name) && !IsEmpty(to, name) {
		return nil, fmt.Errorf("there is no %s at offset %d or at offset %d", name, from.Offset(), to.Offset())
	}
	names := strings.Split(strings.Trim(name, "/"), "/")
	if len(names) > 2 && (names[0] == "topics" || names[0] == "brokers") && names[2] == "configs" {
		// Show lists these configs below their owner, but the fields have them in their own section.
		names = append([]string{"configs", names[0], names[1]}, names[3:]...)
	}
	below := "/" + strings.Join(names, "/") + "/"
	d.fields = slices.DeleteFunc(d.fields, func(f inspect.Change) bool { return !strings.HasPrefix(f.Path+"/", below) })
	return d, nil
}

// IsEmpty reports whether a name is valid but has no values in a state, as acls in a cluster without ACLs.
// It is false for the path of a single config, and for the voters, which no state holds.
func IsEmpty(img *metadata.Image, name string) bool {
	meanings, _ := inspect.ParseObjects(name) // a path can lead to something other than an object
	if len(meanings) == 0 {
		return false
	}
	o := meanings[0]
	hasKey := strings.Count(o.Name(), "/") > 1 // groups/billing/KEY also parses as a group with a slash
	return !hasKey && o.Kind() != inspect.KindVoters && o.MayBeEmpty(img) && !inspect.Exists(img, name)
}

// Fields returns the values that differ, for the printers of package inspect.
func (d *Diff) Fields() []inspect.Change { return d.fields }

// objectPath returns the names in the path of the object that has a field.
func objectPath(field string) []string {
	names, depth := strings.Split(strings.TrimPrefix(field, "/"), "/"), 2
	switch {
	case names[0] == "producerIds":
		depth = 1
	case names[0] == "configs", names[0] == "scram":
		depth = 3
	case names[0] == "topics" && len(names) > 3:
		depth = 4
	}
	return names[:min(depth, len(names))]
}

// differenceAt returns a change of the object at a path, without an action or a record.
func differenceAt(names ...string) Change {
	path := strings.Join(names, "/")
	o, err := inspect.ParsePath(path)
	if err != nil {
		return Change{Offset: -1, Subject: path}
	}
	return Change{Offset: -1, Subject: o.String(), object: o}
}

// subjectAt returns the Subject of the changes of the object at a path.
func subjectAt(names ...string) string { return differenceAt(names...).Subject }

// topicAt returns the topic that a path belongs to, or "".
func topicAt(names []string) string {
	switch {
	case len(names) > 1 && names[0] == "topics":
		return names[1]
	case len(names) > 2 && names[0] == "configs" && names[1] == "topics":
		return names[2]
	}
	return ""
}

// owners returns all objects that a field is part of.
func (d *Diff) owners(field string) []string {
	names := objectPath(field)
	owners := []string{subjectAt(names...), subjectAt(names[0])}
	if topic := topicAt(names); topic != "" {
		return append(owners, subjectAt("topics", topic))
	}
	switch names[0] {
	case "configs":
		if names[1] == "brokers" {
			owners = append(owners, subjectAt(names[1:]...))
		}
	case "quotas":
		for part := range strings.SplitSeq(names[1], ",") {
			if user, ok := strings.CutPrefix(part, "user="); ok {
				owners = append(owners, subjectAt("users", user))
			}
		}
	case "acls":
		id, _ := protocol.ParseUUID(names[1]) // the path was made from the ID
		for _, img := range []*metadata.Image{d.from, d.to} {
			if acl, ok := img.ACL(id); ok && strings.HasPrefix(acl.Principal, "User:") {
				owners = append(owners, subjectAt("users", strings.TrimPrefix(acl.Principal, "User:")))
			}
		}
	}
	return owners
}

// Changes returns what differs in each object. If log is not nil, it is the log of both states. Each
// change then has the fields that one record has changed last, with the time and the cause of that.
func (d *Diff) Changes(log inspect.Source) ([]Change, error) {
	var objects []Change
	var paths [][]string
	topics := map[string]bool{}
	for _, f := range inspect.JoinACLs(d.fields) {
		names := objectPath(f.Path)
		if len(objects) == 0 || !slices.Equal(names, paths[len(objects)-1]) {
			objects, paths = append(objects, differenceAt(names...)), append(paths, names)
			topics[topicAt(names)] = true
		}
		objects[len(objects)-1].Fields = append(objects[len(objects)-1].Fields, f)
	}
	records, err := d.records(log, topics)
	if err != nil {
		return nil, err
	}
	var all []Change
	for i, c := range objects {
		c.Action = action(paths[i][0], c.Fields)
		c = c.withACL()
		section, topic, own := paths[i][0], topicAt(paths[i]), records[c.Subject]
		replaced := topic != "" && d.cameOrWent(topic)
		ofTopic := records[subjectAt("topics", topic)]
		switch {
		case replaced && section == "topics":
			// The topic's own entry covers its partitions, unless one of those was asked for.
			if !c.isPartition() || len(objects) == 1 {
				all = append(all, d.lifeOf(topic, c.Subject, ofTopic)...)
			}
		case c.Action == inspect.ActionChanged:
			for _, part := range c.splitByRecord(own) {
				if replaced && part.Offset < 0 { // a topic's configs go with it
					part = part.causedBy(ofTopic, hasAction(inspect.ActionDeleted))
				}
				all = append(all, part)
			}
		case section == "scram" || section == "tokens":
			all = append(all, c.causedBy(own, func(Change) bool { return true }))
		default:
			if c.isPartition() {
				c.Fields = nil // later records may have set them
			}
			all = append(all, c.causedBy(own, hasAction(c.Action)))
		}
	}
	slices.SortStableFunc(all, func(a, b Change) int { return cmp.Compare(a.Offset, b.Offset) })
	return all, nil
}

func hasAction(action string) func(Change) bool {
	return func(c Change) bool { return c.Action == action }
}

// lifeOf returns the deletion of a topic in the first state and the creation of that in the second,
// each with its partitions. The subject is the topic, or the only partition that is wanted.
func (d *Diff) lifeOf(name, subject string, records []Change) (all []Change) {
	for _, end := range []struct {
		img    *metadata.Image
		action string
	}{{d.from, inspect.ActionDeleted}, {d.to, inspect.ActionCreated}} {
		t, exists := end.img.Topic(name)
		if !exists {
			continue
		}
		topic := differenceAt("topics", name).causedBy(records, hasAction(end.action))
		topic.Action = end.action
		whole := topic.Subject == subject
		if whole {
			all = append(all, topic)
		}
		for p := range t.Partitions() {
			partition := differenceAt("topics", name, strconv.Itoa(int(p.ID)))
			if whole || partition.Subject == subject {
				c := topic
				c.Subject, c.object = partition.Subject, partition.object
				all = append(all, c)
			}
		}
	}
	return all
}

// causedBy gives a difference the time and the cause of the last of the records that matches.
func (c Change) causedBy(records []Change, matches func(Change) bool) Change {
	for _, r := range slices.Backward(records) {
		if matches(r) {
			c.Offset, c.TimestampMs, c.Epoch, c.Cause = r.Offset, r.TimestampMs, r.Epoch, r.Cause
			break
		}
	}
	return c
}

// splitByRecord divides the fields of a difference among the records that have changed them last.
// A leader and an ISR that differ often have different causes.
func (c Change) splitByRecord(records []Change) (parts []Change) {
	for _, f := range c.telling() {
		part := Change{Offset: -1, Subject: c.Subject, Action: c.Action, object: c.object}
		part = part.causedBy(records, func(r Change) bool {
			return slices.ContainsFunc(r.Fields, func(set inspect.Change) bool { return strings.HasSuffix(f.Path, "/"+set.Path) })
		})
		i := slices.IndexFunc(parts, func(other Change) bool { return other.Offset == part.Offset })
		if i < 0 {
			i, parts = len(parts), append(parts, part)
		}
		parts[i].Fields = append(parts[i].Fields, f)
	}
	return parts
}

// cameOrWent reports whether a topic was created or deleted between the states. That then explains its partitions.
func (d *Diff) cameOrWent(topic string) bool {
	before, existed := d.from.Topic(topic)
	after, exists := d.to.Topic(topic)
	return !existed || !exists || before.ID != after.ID
}

// action says what has happened to an object in a section of the state.
func action(section string, fields []inspect.Change) string {
	isNew := !slices.ContainsFunc(fields, func(f inspect.Change) bool { return f.From != "" })
	isGone := !slices.ContainsFunc(fields, func(f inspect.Change) bool { return f.To != "" })
	switch isNode := section == "brokers" || section == "controllers"; {
	case section == "configs", section == "quotas", section == "features", section == "producerIds":
		return inspect.ActionChanged
	case section == "scram" && isGone:
		return "lost a credential"
	case section == "scram":
		return "got a credential"
	case isNew && isNode:
		return inspect.ActionRegistered
	case isGone && isNode:
		return inspect.ActionUnregistered
	case isNew:
		return inspect.ActionCreated
	case isGone:
		return inspect.ActionDeleted
	}
	return inspect.ActionChanged
}

// records returns the changes of each object between the states.
func (d *Diff) records(log inspect.Source, topics map[string]bool) (map[string][]Change, error) {
	if log == nil || len(d.fields) == 0 || d.from.Offset() >= d.to.Offset() {
		return nil, nil
	}
	reader := Reader{
		Range:             Range{From: inspect.At{Offset: new(d.from.Offset() + 1)}, To: inspect.At{Offset: new(d.to.Offset())}},
		WantsPartitionsOf: func(topic string) bool { return topics[topic] },
	}
	page, err := reader.Read(log)
	if err != nil {
		return nil, err
	}
	records := map[string][]Change{}
	for _, c := range page.Changes {
		records[c.Subject] = append(records[c.Subject], c)
	}
	return records, nil
}
