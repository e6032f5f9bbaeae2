package inspect

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Object is something that has a history: a topic, a partition, a broker, the configs of a
// resource, ACLs or a user. Use ParseObject to create one.
type Object struct {
	kind      string
	name      string                  // as the user wrote it; for a broker, its ID
	tp        protocol.TopicPartition // for a topic, only the name is set
	broker    protocol.NodeID
	resource  metadata.Resource
	directory string // the object's path in Tree
}

// The kinds of objects, as ParseObject takes them and Object.Kind returns them.
const (
	KindTopic      = "topic"
	KindPartition  = "partition"
	KindBroker     = "broker"
	KindConfig     = "config"
	KindACL        = "acl"
	KindUser       = "user"
	KindFeature    = "feature"
	KindQuota      = "quota"
	KindToken      = "token"
	KindController = "controller"
	KindVoters     = "voters"
)

// Kinds are the main kinds of objects, for messages. history_kinds.go has the others.
const Kinds = "topic, partition, broker, config, acl or user"

// MissingNameError is the error for a kind of object that was given without the name that it needs.
type MissingNameError struct{ Kind string }

func (e *MissingNameError) Error() string { return "which " + e.Kind + "?" }

// ParseObject parses the name of an object of the given kind. A partition is TOPIC/N, TOPIC-N
// or its path. A config is named by its resource as in Tree, such as topics/orders or brokers/1, or
// brokers for the cluster-wide default. An ACL's ID selects one ACL, and an empty name all.
func ParseObject(kind, name string) (Object, error) {
	o := Object{kind: kind, name: name}
	if name == "" && slices.Contains([]string{KindTopic, KindPartition, KindBroker, KindConfig, KindUser}, kind) {
		return o, &MissingNameError{Kind: kind}
	}
	switch kind {
	case KindTopic:
		o.tp.Topic, o.directory = name, "/topics/"+nodeName(name)
	case KindPartition:
		topic, id, err := grammar.Partition(name)
		if err != nil {
			return o, fmt.Errorf("%q is not a partition name such as orders/0", name)
		}
		o.tp = protocol.TopicPartition{Topic: topic, Partition: id}
		o.name, o.directory = o.tp.String(), fmt.Sprintf("/topics/%s/partitions/%d", nodeName(o.tp.Topic), id)
	case KindBroker:
		id, err := grammar.NodeID(name)
		if err != nil {
			return o, fmt.Errorf("%q is not a valid broker ID", name)
		}
		o.name = strconv.Itoa(int(id))
		o.broker, o.directory = protocol.NodeID(id), "/brokers/"+o.name
	case KindConfig:
		types, of, _ := grammar.CutKind(strings.Trim(name, "/"))
		for _, t := range []int8{
			metadata.ResourceTopic, metadata.ResourceBroker, metadata.ResourceBrokerLogger,
			metadata.ResourceClientMetrics, metadata.ResourceGroup, mirrorstate.ResourceType, balancerstate.ResourceType,
		} {
			if resourceTypes(t) == types || resourceTypes(t) == types+"s" {
				o.resource = metadata.Resource{Type: t, Name: strings.Replace(of, "<default>", "", 1)}
			}
		}
		if o.resource.Type == 0 || (of == "" && o.resource.Type != metadata.ResourceBroker) {
			return o, fmt.Errorf("%q is not a config resource such as topics/orders, brokers/1, brokers or groups/billing", name)
		}
		o.name = strings.TrimSuffix(resourceTypes(o.resource.Type)+"/"+o.resource.Name, "/")
		o.directory = "/configs/" + resourceTypes(o.resource.Type) + "/" + nodeName(orDefault(o.resource.Name))
	case KindACL, KindUser, KindFeature, KindQuota, KindToken, KindController, KindVoters:
	default:
		return o, fmt.Errorf("unknown kind %q; expected %s, or feature, quota, token, controller or voters", kind, Kinds)
	}
	return o, nil
}

func (o Object) String() string { return termsafe.Line(strings.TrimSpace(o.kind + " " + o.name)) }

// Kind returns one of the Kind constants, or "" for the zero Object.
func (o Object) Kind() string { return o.kind }

// Name returns the name without the kind. Unlike String, it does not escape control characters.
func (o Object) Name() string { return o.name }

// Topic returns the name of a topic or of a partition's topic, and "" for the other kinds.
func (o Object) Topic() string { return o.tp.Topic }

// BrokerID returns the ID of an object of KindBroker.
func (o Object) BrokerID() protocol.NodeID { return o.broker }

// MayBeEmpty reports whether the object's name is valid in an image even without any value or record. That
// holds for a whole kind such as acls, and for the configs of a resource that may exist.
func (o Object) MayBeEmpty(img *metadata.Image) bool {
	required, ok := o.prerequisite()
	return !ok || (required != o && Exists(img, required.path()))
}

// prerequisite returns the object that must exist for the name to be valid, if there is one. For configs, that
// is their topic or broker. The log does not say which groups exist.
func (o Object) prerequisite() (_ Object, ok bool) {
	if o.kind != KindConfig {
		return o, o.name != ""
	}
	if owner, err := ParsePath(o.name); err == nil {
		return owner, true
	}
	return o, strings.HasPrefix(o.name, "topics/") || strings.HasPrefix(o.name, "brokers/")
}

// path returns where Show finds the object.
func (o Object) path() string {
	return cmp.Or(o.directory, "/"+strings.TrimSuffix(o.kind, "s")+"s/"+nodeName(o.name))
}

// topicNames holds the names of current and deleted topics.
type topicNames map[protocol.UUID]string

func (n topicNames) of(id protocol.UUID) string { return n[id] }

// touchedBy reports whether a record is about the object.
func (o Object) touchedBy(rec record.Record, topicName func(protocol.UUID) string) bool {
	switch r := rec.(type) {
	case *record.Topic:
		return o.kind == KindTopic && r.Name == o.tp.Topic
	case *record.RemoveTopic:
		name := topicName(r.TopicID)
		return (o.tp.Topic == name && name != "") || o.resource == metadata.Resource{Type: metadata.ResourceTopic, Name: name}
	case *record.Partition:
		return o.holds(topicName(r.TopicID), r.PartitionID)
	case *record.PartitionChange:
		return o.holds(topicName(r.TopicID), r.PartitionID)
	case *record.ClearELR:
		return o.tp.Topic != "" && (r.TopicName == "" || r.TopicName == o.tp.Topic)
	case *record.Config:
		of := metadata.Resource{Type: r.ResourceType, Name: r.ResourceName}
		return (o.kind == KindConfig && o.resource == of) || (o.kind == KindTopic && of == o.topicConfig()) ||
			(o.kind == KindBroker && of == o.brokerConfig())
	case *record.RegisterBroker:
		return o.kind == KindBroker && r.BrokerID == o.broker
	case *record.UnregisterBroker:
		return o.kind == KindBroker && r.BrokerID == o.broker
	case *record.BrokerRegistrationChange:
		return o.kind == KindBroker && r.BrokerID == o.broker
	case *record.FenceBroker:
		return o.kind == KindBroker && r.BrokerID == o.broker
	case *record.UnfenceBroker:
		return o.kind == KindBroker && r.BrokerID == o.broker
	case *record.AccessControlEntry:
		return (o.kind == KindACL && (o.name == "" || o.name == r.ACLID.String())) || o.isPrincipal(r.Principal)
	case *record.RemoveAccessControlEntry:
		return (o.kind == KindACL && (o.name == "" || o.name == r.ACLID.String())) || o.kind == KindUser
	case *record.UserScramCredential:
		return o.kind == KindUser && r.Name == o.name
	case *record.RemoveUserScramCredential:
		return o.kind == KindUser && r.Name == o.name
	case *record.ClientQuota:
		return o.hasQuota(metadata.NewQuotaEntity(r.Entity)) || o.lists(rec)
	}
	return o.lists(rec)
}

func (o Object) holds(topic string, partition int32) bool {
	return (o.kind == KindTopic && o.tp.Topic == topic) ||
		(o.kind == KindPartition && o.tp == protocol.TopicPartition{Topic: topic, Partition: partition})
}

func (o Object) topicConfig() metadata.Resource {
	return metadata.Resource{Type: metadata.ResourceTopic, Name: o.tp.Topic}
}

func (o Object) brokerConfig() metadata.Resource {
	return metadata.Resource{Type: metadata.ResourceBroker, Name: o.name}
}

func (o Object) isPrincipal(principal string) bool {
	return o.kind == KindUser && principal == "User:"+strings.TrimPrefix(o.name, "User:")
}

func (o Object) hasQuota(entity metadata.QuotaEntity) bool {
	user, ok := entity.Part("user")
	return o.kind == KindUser && ok && user != nil && *user == o.name
}

// tree returns the part of the object in an image that rec can have changed, or the whole object if
// rec is nil.
func (o Object) tree(img *metadata.Image, rec record.Record) *Node {
	root := &Node{}
	switch o.kind {
	case KindTopic:
		o.placeTopic(root, img, rec)
	case KindPartition:
		if t, ok := img.Topic(o.tp.Topic); ok {
			if p, ok := t.Partition(o.tp.Partition); ok {
				root.place(p.Record(t.ID), map[string]string{t.ID.String(): t.Name})
			}
		}
	case KindBroker:
		if b, ok := img.Broker(o.broker); ok {
			root.place(b.Record(), nil)
		}
		placeConfigs(root, img, o.brokerConfig())
	case KindConfig:
		placeConfigs(root, img, o.resource)
	case KindFeature, KindQuota, KindToken, KindController, KindVoters:
		o.placeListed(root, img, rec)
	default:
		o.placeSecurity(root, img, rec)
	}
	return root
}

func (o Object) placeTopic(root *Node, img *metadata.Image, rec record.Record) {
	t, ok := img.Topic(o.tp.Topic)
	if !ok {
		return
	}
	names := map[string]string{t.ID.String(): t.Name}
	place := func(p *metadata.Partition, ok bool) {
		if ok {
			root.place(p.Record(t.ID), names)
		}
	}
	switch r := rec.(type) {
	case *record.Partition:
		place(t.Partition(r.PartitionID))
	case *record.PartitionChange:
		place(t.Partition(r.PartitionID))
	case *record.Config:
		placeConfigs(root, img, o.topicConfig())
	case nil, *record.ClearELR:
		for p := range t.Partitions() {
			place(p, true)
		}
		if rec == nil {
			root.place(&record.Topic{Name: t.Name, TopicID: t.ID}, names)
			placeConfigs(root, img, o.topicConfig())
		}
	default:
		root.place(&record.Topic{Name: t.Name, TopicID: t.ID}, names)
	}
}

func placeConfigs(root *Node, img *metadata.Image, res metadata.Resource) {
	for key, value := range img.Configs(res) {
		root.place(&record.Config{ResourceType: res.Type, ResourceName: res.Name, Name: key, Value: &value}, nil)
	}
}

// placeSecurity adds all ACLs, credentials and quotas of the object, because there are few.
func (o Object) placeSecurity(root *Node, img *metadata.Image, rec record.Record) {
	acl := func(a *record.AccessControlEntry) {
		if o.touchedBy(a, nil) {
			root.place(a, nil)
		}
	}
	switch r := rec.(type) {
	case *record.AccessControlEntry:
		if a, ok := img.ACL(r.ACLID); ok {
			acl(a)
		}
		return
	case *record.RemoveAccessControlEntry:
		if a, ok := img.ACL(r.ACLID); ok {
			acl(a)
		}
		return
	case nil:
		for a := range img.ACLs() {
			acl(a)
		}
	}
	if o.kind != KindUser {
		return
	}
	for c := range img.ScramCredentials() {
		if c.Name == o.name {
			root.place(c, nil)
		}
	}
	for entity, quotas := range img.Quotas() {
		if o.hasQuota(entity) {
			for _, q := range quotas {
				root.place(&record.ClientQuota{Entity: entity, Key: q.Key, Value: q.Value}, nil)
			}
		}
	}
}

// relative returns a path relative to the object.
func (o Object) relative(path string) string {
	if rest, ok := strings.CutPrefix(path, o.directory+"/"); ok {
		return rest
	}
	return strings.TrimPrefix(path, "/")
}

// changes returns the object's differences between two images, with relative paths.
func (o Object) changes(before, after *metadata.Image, rec record.Record) []Change {
	changes := diff(o.tree(before, rec), o.tree(after, rec))
	for i := range changes {
		changes[i].Path = o.relative(changes[i].Path)
	}
	slices.SortStableFunc(changes, func(a, b Change) int {
		ofA, nameA := splitPath(a.Path)
		ofB, nameB := splitPath(b.Path)
		return cmp.Or(comparePaths(ofA, ofB), cmp.Compare(rank(nameA), rank(nameB)))
	})
	return changes
}

func splitPath(path string) (dir, name string) {
	at := strings.LastIndexByte(path, '/') + 1
	return path[:at], path[at:]
}

// rank orders fields so that the most relevant come first.
func rank(name string) int {
	first := []string{"leader", "isr", "fenced", "inControlledShutdown"}
	if at := slices.Index(first, name); at >= 0 {
		return at
	}
	return len(first)
}
