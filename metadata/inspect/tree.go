package inspect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
)

// Node is a part of a cluster's state: a value, or named children.
type Node struct {
	Name  string
	Value string  // JSON, if there are no children
	Nodes []*Node // in the order of the state
	index map[string]*Node
	// build, if set, returns the node's contents, which are too costly to keep or to make in advance.
	build func() *Node
}

// built returns the node with its contents.
func (n *Node) built() *Node {
	if n.build != nil {
		return n.build()
	}
	return n
}

// child returns the child with that name, and creates it if needed.
func (n *Node) child(name string) *Node {
	if c, ok := n.index[name]; ok {
		return c
	}
	c := &Node{Name: name}
	if n.index == nil {
		n.index = map[string]*Node{}
	}
	n.index[name] = c
	n.Nodes = append(n.Nodes, c)
	return c
}

// Find returns the node at a slash-separated path.
func (n *Node) Find(path string) (*Node, bool) {
	for name := range strings.SplitSeq(strings.Trim(path, "/"), "/") {
		if name == "" {
			continue
		}
		c, ok := n.index[name]
		if !ok {
			return nil, false
		}
		n = c.built()
	}
	return n, true
}

// values returns all values by path.
func (n *Node) values() map[string]string {
	values := map[string]string{}
	n.leaves("", func(path, value string) { values[path] = value })
	return values
}

func (n *Node) leaves(path string, each func(path, value string)) {
	if len(n.Nodes) == 0 && path != "" {
		each(path, n.Value)
	}
	for _, c := range n.Nodes {
		c.built().leaves(path+"/"+c.Name, each)
	}
}

// Tree returns an image as a tree:
//
//	image/{offset,epoch,timestamp,digest}
//	features/NAME
//	brokers/ID, controllers/ID
//	topics/NAME/{topicId,partitions/ID}
//	configs/{topics,brokers,...}/NAME/KEY
//	quotas/TYPE=NAME,.../KEY
//	producerIds/nextProducerId
//	acls/ID, scram/MECHANISM/USER, tokens/ID
//
// What is below these is the records' data in Kafka's names, without what is
// secret. A slash in a name is written %2F, and a control character \uXXXX.
func Tree(img *metadata.Image) *Node {
	root := tree(img, Options{})
	for _, section := range root.Nodes {
		for _, c := range section.Nodes {
			*c = *c.built()
		}
	}
	return root
}

// tree is Tree, except that the digest and each topic are built only when they are visited. A
// formatted partition takes several kilobytes.
func tree(img *metadata.Image, opts Options) *Node {
	root := &Node{}
	head := root.child("image")
	for _, f := range []struct {
		name  string
		value any
	}{{"offset", img.Offset()}, {"epoch", img.Epoch()}, {"timestamp", img.TimestampMs()}} {
		text, _ := json.Marshal(f.value) // numbers always marshal
		head.child(f.name).Value = string(text)
	}
	head.child("digest").build = func() *Node { return &Node{Name: "digest", Value: strconv.Quote(img.Digest())} }
	root.placeAll(img, opts, func(*metadata.Topic, *metadata.Partition) bool { return true })
	return root
}

// usersTree returns users/NAME/{scram,acls,quotas}. Tree leaves it out, because it repeats values.
func usersTree(img *metadata.Image, opts Options) *Node {
	root := &Node{}
	place := func(user string, rec record.Record) {
		root.child("users").child(nodeName(user)).placeWith(opts, rec, nil)
	}
	for c := range img.ScramCredentials() {
		place(c.Name, c)
	}
	for a := range img.ACLs() {
		if user, ok := strings.CutPrefix(a.Principal, "User:"); ok {
			place(user, a)
		}
	}
	for entity, quotas := range img.Quotas() {
		if user, ok := entity.Part("user"); ok && user != nil {
			for _, q := range quotas {
				place(*user, &record.ClientQuota{Entity: entity, Key: q.Key, Value: q.Value})
			}
		}
	}
	return root
}

// ownerWithConfigs returns topics/NAME or brokers/ID of a tree, with its configs as a further child. Tree has
// the configs only in their own section, so that no value is repeated.
func ownerWithConfigs(whole *Node, section, name string) *Node {
	root := &Node{}
	owner, ok := whole.Find(section + "/" + name)
	if !ok {
		return root
	}
	if configs, ok := whole.Find("configs/" + section + "/" + name); ok {
		*owner.child("configs") = Node{Name: "configs", Nodes: configs.Nodes, index: configs.index}
	}
	*root.child(section).child(name) = *owner
	return root
}

// placeAll adds an image's state, with the partitions that are wanted. If wanted is nil, it adds no topics.
func (n *Node) placeAll(img *metadata.Image, opts Options, wanted func(*metadata.Topic, *metadata.Partition) bool) {
	for rec := range img.Records() {
		switch r := rec.(type) {
		case *record.Partition:
		case *record.Topic:
			if wanted != nil {
				t, _ := img.TopicByID(r.TopicID)
				n.child("topics").child(nodeName(t.Name)).build = func() *Node { return topicTree(t, wanted) }
			}
		default:
			n.placeWith(opts, rec, nil)
		}
	}
}

// topicTree returns the node of a topic, with the partitions that are wanted.
func topicTree(t *metadata.Topic, wanted func(*metadata.Topic, *metadata.Partition) bool) *Node {
	root, names := &Node{}, map[string]string{t.ID.String(): t.Name}
	root.place(&record.Topic{Name: t.Name, TopicID: t.ID}, names)
	for p := range t.Partitions() {
		if wanted(t, p) {
			root.place(p.Record(t.ID), names)
		}
	}
	return root.child("topics").child(nodeName(t.Name))
}

// place adds a record's data at its path, without its secrets.
func (n *Node) place(rec record.Record, topics map[string]string) {
	n.placeWith(Options{}, rec, topics)
}

func (n *Node) placeWith(opts Options, rec record.Record, topics map[string]string) {
	rec = opts.visible(rec)
	at := func(names ...string) *Node {
		node := n
		for _, name := range names {
			node = node.child(nodeName(name))
		}
		return node
	}
	switch r := rec.(type) {
	case *record.FeatureLevel:
		at("features", r.Name).Value = strconv.Itoa(int(r.Level))
	case *record.RegisterBroker:
		at("brokers", strconv.Itoa(int(r.BrokerID))).fill(rec, "brokerId")
	case *record.RegisterController:
		at("controllers", strconv.Itoa(int(r.ControllerID))).fill(rec, "controllerId")
	case *record.Topic:
		at("topics", r.Name).fill(rec, "name")
	case *record.Partition:
		at("topics", topics[r.TopicID.String()], "partitions", strconv.Itoa(int(r.PartitionID))).fill(rec, "partitionId", "topicId")
	case *record.Config:
		value, _ := json.Marshal(r.Value)
		key := at("configs", resourceTypes(r.ResourceType), orDefault(r.ResourceName), r.Name)
		fields := stateFields(r)
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			at("configs", resourceTypes(r.ResourceType), orDefault(r.ResourceName), r.Name, name).Value = string(fields[name])
		}
		if len(fields) == 0 {
			key.Value = string(value)
		}
	case *record.ClientQuota:
		value, _ := json.Marshal(r.Value)
		at("quotas", quotaEntity(r.Entity), r.Key).Value = string(value)
	case *record.ProducerIDs:
		at("producerIds").fill(rec, "brokerId", "brokerEpoch")
	case *record.AccessControlEntry:
		at("acls", r.ACLID.String()).fill(rec, "id")
	case *record.UserScramCredential:
		without := []string{"name", "mechanism"}
		if !opts.Secrets {
			without = append(without, "salt", "storedKey", "serverKey")
		}
		at("scram", scramMechanism(r.Mechanism), r.Name).fill(rec, without...)
	case *record.DelegationToken:
		at("tokens", r.TokenID).fill(rec, "tokenId")
	default:
		panic("inspect: an image holds a " + record.Name(rec))
	}
}

// nodeName escapes a name that a client chose, so that it fits in a path and on one line.
func nodeName(name string) string { return termsafe.Line(strings.ReplaceAll(name, "/", "%2F")) }

func orDefault(name string) string {
	if name == "" {
		return "<default>"
	}
	return name
}

// stateFields returns the fields of a config record that holds a mirror, a mirrored topic's state or an automatic move, or nil.
func stateFields(r *record.Config) (fields map[string]json.RawMessage) {
	isState := r.ResourceType == mirrorstate.ResourceType || r.ResourceType == balancerstate.ResourceType ||
		(r.ResourceType == metadata.ResourceTopic && r.Name == mirrorstate.TopicKey)
	if !isState || r.Value == nil || json.Unmarshal([]byte(*r.Value), &fields) != nil {
		return nil
	}
	return fields
}

func resourceTypes(kind int8) string {
	switch kind {
	case metadata.ResourceTopic:
		return "topics"
	case metadata.ResourceBroker:
		return "brokers"
	case metadata.ResourceBrokerLogger:
		return "brokerLoggers"
	case metadata.ResourceClientMetrics:
		return "clientMetrics"
	case metadata.ResourceGroup:
		return "groups"
	case mirrorstate.ResourceType:
		return "mirrors"
	case balancerstate.ResourceType:
		return "moves"
	}
	return fmt.Sprintf("type%d", kind)
}

func scramMechanism(m int8) string {
	switch m {
	case 1:
		return "SCRAM-SHA-256"
	case 2:
		return "SCRAM-SHA-512"
	}
	return fmt.Sprintf("mechanism%d", m)
}

func quotaEntity(entity []record.QuotaEntity) string {
	var parts []string
	for _, e := range metadata.NewQuotaEntity(entity) {
		name := "<default>"
		if e.Name != nil {
			name = *e.Name
		}
		parts = append(parts, e.Type+"="+name)
	}
	return strings.Join(parts, ",")
}

// fill copies a record's data, except the given fields, which are in the path or are secret.
func (n *Node) fill(rec record.Record, without ...string) {
	var text struct{ Data json.RawMessage }
	if err := json.Unmarshal(record.AppendJSON(nil, rec, record.Version(rec, feature.Latest)), &text); err != nil {
		panic(fmt.Sprintf("inspect: invalid JSON for a record: %v", err))
	}
	n.fillObject(text.Data)
	for _, name := range without {
		n.remove(name)
	}
}

func (n *Node) remove(name string) {
	for i, c := range n.Nodes {
		if c.Name == name {
			n.Nodes = append(n.Nodes[:i], n.Nodes[i+1:]...)
			delete(n.index, name)
			return
		}
	}
}

// fillObject copies the fields of an object in order. Nested objects become children, as do lists
// of named objects, whose order is irrelevant. Everything else becomes a value.
func (n *Node) fillObject(object json.RawMessage) {
	// Most values are numbers and lists of numbers, for which a decoder would be most of the cost.
	if !bytes.ContainsRune(object, '{') {
		n.Value = string(object)
		return
	}
	if n.fillNamed(object) {
		return
	}
	d := json.NewDecoder(bytes.NewReader(object))
	if token, err := d.Token(); err != nil || token != json.Delim('{') {
		n.Value = string(object)
		return
	}
	for d.More() {
		name, err := d.Token()
		var value json.RawMessage
		if err == nil {
			err = d.Decode(&value)
		}
		if err != nil {
			panic(fmt.Sprintf("inspect: invalid JSON for a record: %v", err))
		}
		n.child(name.(string)).fillObject(value)
	}
}

// fillNamed copies a list of named objects.
func (n *Node) fillNamed(list json.RawMessage) bool {
	var items []json.RawMessage
	if json.Unmarshal(list, &items) != nil || len(items) == 0 {
		return false
	}
	names := make([]struct{ Name string }, len(items))
	for i, item := range items {
		if json.Unmarshal(item, &names[i]) != nil || names[i].Name == "" {
			return false
		}
	}
	for i, item := range items {
		c := n.child(nodeName(names[i].Name))
		c.fillObject(item)
		c.remove("name")
	}
	slices.SortFunc(n.Nodes, func(a, b *Node) int { return strings.Compare(a.Name, b.Name) })
	return true
}
