package api

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/broker/internal/fetch"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// errNoBroker closes the connection instead of sending a response without brokers, as when the only
// broker is shutting down and already fenced. Kafka sends that response, and Java clients ignore
// it. But librdkafka 2.16 then forgets all brokers and may never send another request, whatever its
// metadata.recovery.strategy.
var errNoBroker = errors.New("all brokers are fenced")

func (a *Admin) metadataAPI() server.API {
	api := server.Serve(kmsg.Metadata, a.metadata)
	api.IsListing = a.namesManyPartitions
	return api
}

// listingPartitions is the number of partitions from which Metadata of named topics is a listing.
// With three replicas each, they take about 180 KB.
const listingPartitions = 4096

// namesManyPartitions reports whether a Metadata request is a listing. A request with an unknown
// topic is not, because it waits for the controller and would delay other listings meanwhile.
func (a *Admin) namesManyPartitions(body kmsg.Request) bool {
	img, partitions := a.Image(), 0
	for _, named := range body.(*kmsg.MetadataRequest).Topics {
		name := ""
		if named.Topic != nil {
			name = *named.Topic
		}
		t, _ := findTopic(img, named.TopicID != protocol.ZeroUUID, name, named.TopicID)
		if t == nil {
			return false
		}
		partitions += t.NumPartitions()
	}
	return partitions >= listingPartitions
}

func (a *Admin) metadata(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.MetadataRequest)
	if err := checkMetadata(body); err != nil {
		return server.Answer{Response: refusedMetadata(body, err)}
	}
	client, listener := origin(req), req.Conn.Listener
	return a.confirmUnknown(func(current bool) (server.Answer, bool) {
		m := metadataBuilder{
			self: a.NodeID, clusterID: a.ClusterID, img: a.Image(), listener: listener, client: server.Request{Permissions: req.Permissions},
			autoCreate: a.AutoCreate != nil && (body.Version < 4 || body.AllowAutoTopicCreation),
		}
		resp := m.build(body)
		if len(resp.Brokers) == 0 {
			return server.Answer{Close: errNoBroker}, false
		}
		if current && len(m.missing) > 0 {
			reserver := mirrorstate.Reservations(m.img)
			a.AutoCreate.Add(slices.DeleteFunc(m.missing, func(name string) bool { return reserver(name) != "" }), client)
		}
		return server.Answer{Response: resp}, m.unknown
	})
}

// catchUpTimeout limits the wait for the controller's committed metadata.
const catchUpTimeout = fetch.CatchUpTimeout

// confirmUnknown runs a lookup. If that finds an unknown topic, it repeats the lookup after
// catching up with the controller, because the client may have learned of the topic from another
// broker. Kafka responds from the broker's metadata, and its clients retry.
func (a *Admin) confirmUnknown(lookUp func(current bool) (answer server.Answer, unknown bool)) server.Answer {
	current := a.CatchUp == nil
	answer, unknown := lookUp(current)
	if current || !unknown {
		return answer
	}
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		a.catchUp(ctx)
		answer, _ := lookUp(true)
		return answer
	}}
}

// checkMetadata returns the error for an invalid request.
func checkMetadata(req *kmsg.MetadataRequest) error {
	byID := false
	for _, t := range req.Topics {
		named := t.TopicID != [16]byte{}
		byID = byID || named
		// Versions 10 and 11 have the field, but lookups by ID came with v12.
		if req.Version < 12 && (t.Topic == nil || named) {
			return protocol.ErrInvalidRequest
		}
	}
	if byID {
		return nil // the names are ignored
	}
	for _, t := range req.Topics {
		if t.Topic == nil {
			// Kafka fails on a topic with neither name nor ID.
			return protocol.ErrUnknownServerError
		}
	}
	return nil
}

// refusedMetadata returns the same error for every topic.
func refusedMetadata(req *kmsg.MetadataRequest, err error) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	resp.Version = req.Version
	resp.ControllerID = -1
	resp.ErrorCode = int16(protocol.CodeOf(err))
	for _, t := range req.Topics {
		name := ""
		if t.Topic != nil {
			name = *t.Topic
		}
		r := kmsg.NewMetadataResponseTopic()
		r.ErrorCode = int16(protocol.CodeOf(err))
		r.Topic, r.TopicID = &name, t.TopicID
		resp.Topics = append(resp.Topics, r)
	}
	return resp
}

// metadataBuilder builds one Metadata response.
type metadataBuilder struct {
	self       protocol.NodeID
	clusterID  string
	img        *metadata.Image
	listener   string // whose endpoints the client can use
	autoCreate bool
	client     server.Request // for its permissions

	missing []string // the topics to auto-create; set by build
	unknown bool     // a requested topic is unknown; set by build

	known []knownBroker // sorted by ID; filled on first use
	// The response's lists are slices of these blocks. expected is the number of partitions for
	// which the next block is sized.
	partitions []kmsg.MetadataResponseTopicPartition
	ids        []int32
	expected   int
}

// knownBroker caches what each partition needs to know of a broker.
type knownBroker struct {
	*metadata.Broker
	listens bool // on the client's listener
}

// metadataBlock limits the blocks, so that little memory is wasted.
const metadataBlock = 256

func (m *metadataBuilder) build(req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	resp.Version = req.Version
	resp.ClusterID = &m.clusterID
	resp.ControllerID = int32(shared.StandInController(m.img, m.listener, m.self))
	for b := range m.img.Brokers() {
		ep, ok := shared.Endpoint(b.Endpoints, m.listener)
		if !ok || b.Fenced {
			continue
		}
		r := kmsg.NewMetadataResponseBroker()
		r.NodeID, r.Host, r.Port, r.Rack = int32(b.ID), ep.Host, int32(ep.Port), b.Rack
		resp.Brokers = append(resp.Brokers, r)
	}
	resp.AuthorizedOperations = shared.OperationsNotAsked
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = shared.AuthorizedClusterOperations(&m.client)
	}
	resp.Topics = m.topics(req)
	return resp
}

// topics describes each requested topic once: by ID if the request has any, and otherwise by name.
// Null means all topics, as does an empty list in v0.
func (m *metadataBuilder) topics(req *kmsg.MetadataRequest) []kmsg.MetadataResponseTopic {
	operations := shared.OperationsNotAsked
	if req.IncludeTopicAuthorizedOperations {
		operations = shared.TopicOperations
	}
	if req.Topics == nil || (req.Version == 0 && len(req.Topics) == 0) {
		all := make([]kmsg.MetadataResponseTopic, 0, m.img.NumTopics())
		m.expected = metadataBlock
		for t := range m.img.Topics() {
			if m.client.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, t.Name) {
				all = append(all, m.topic(req.Version, t, operations))
			}
		}
		return all
	}
	byID := slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != [16]byte{} })
	described := make([]kmsg.MetadataResponseTopic, 0, len(req.Topics))
	seen := make(map[string]struct{}, len(req.Topics)) // by name, or by the bytes of the ID
	once := func(key string) bool {
		_, ok := seen[key]
		seen[key] = struct{}{}
		return !ok
	}
	for _, requested := range req.Topics {
		switch {
		case byID && requested.TopicID == [16]byte{}:
		case byID && once(string(requested.TopicID[:])):
			described = append(described, m.byID(req.Version, requested.TopicID, operations))
		case !byID && once(*requested.Topic):
			described = append(described, m.byName(req.Version, *requested.Topic, operations))
		}
	}
	return described
}

func (m *metadataBuilder) byID(version int16, id protocol.UUID, operations int32) kmsg.MetadataResponseTopic {
	r := kmsg.NewMetadataResponseTopic()
	r.TopicID = id
	switch t, ok := m.img.TopicByID(id); {
	case !ok:
		r.ErrorCode, m.unknown = int16(protocol.ErrUnknownTopicID), true
	case !m.mayDescribe(t.Name):
		r.ErrorCode = int16(protocol.ErrTopicAuthorizationFailed)
	default:
		return m.topic(version, t, operations)
	}
	return r
}

func (m *metadataBuilder) mayDescribe(topic string) bool {
	return m.client.Authorize(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
}

func (m *metadataBuilder) mayCreate(topic string) bool {
	return m.client.Allows(kmsg.ACLOperationCreate, kmsg.ACLResourceTypeCluster, auth.ClusterName) ||
		m.client.Authorize(kmsg.ACLOperationCreate, kmsg.ACLResourceTypeTopic, topic)
}

// authorized returns those of the operations on a topic that the client may perform.
func (m *metadataBuilder) authorized(operations int32, topic string) int32 {
	if operations == shared.OperationsNotAsked {
		return operations
	}
	return shared.AuthorizedOperations(&m.client, operations, kmsg.ACLResourceTypeTopic, topic)
}

func (m *metadataBuilder) byName(version int16, name string, operations int32) kmsg.MetadataResponseTopic {
	visible := m.mayDescribe(name)
	if t, ok := m.img.Topic(name); ok && visible {
		return m.topic(version, t, operations)
	}
	r := kmsg.NewMetadataResponseTopic()
	r.Topic = new(name)
	r.IsInternal = visible && protocol.IsInternalTopic(name)
	if !visible || (m.autoCreate && !m.mayCreate(name)) {
		// Clients give up on this error, so a topic that was just created must not cause it.
		r.ErrorCode, m.unknown = int16(protocol.ErrTopicAuthorizationFailed), m.unknown || visible
		return r
	}
	r.AuthorizedOperations = m.authorized(operations, name)
	if err := protocol.ValidateTopicName(name); err != nil {
		r.ErrorCode = int16(protocol.CodeOf(err))
		return r
	}
	// The client retries, also while the topic is being created.
	r.ErrorCode = int16(protocol.ErrUnknownTopicOrPartition)
	m.unknown = true
	if m.autoCreate {
		m.missing = append(m.missing, name)
	}
	return r
}

func (m *metadataBuilder) topic(version int16, t *metadata.Topic, operations int32) kmsg.MetadataResponseTopic {
	r := kmsg.NewMetadataResponseTopic()
	r.Topic = &t.Name
	r.TopicID = t.ID
	r.IsInternal = protocol.IsInternalTopic(t.Name)
	r.AuthorizedOperations = m.authorized(operations, t.Name)
	n := int(t.NumPartitions())
	if cap(m.partitions)-len(m.partitions) < n {
		m.partitions = make([]kmsg.MetadataResponseTopicPartition, 0, max(n, m.expected))
	}
	from := len(m.partitions)
	for p := range t.Partitions() {
		m.partitions = append(m.partitions, m.partition(version, p))
	}
	r.Partitions = m.partitions[from:len(m.partitions):len(m.partitions)]
	return r
}

func (m *metadataBuilder) partition(version int16, p *metadata.Partition) kmsg.MetadataResponseTopicPartition {
	r := kmsg.NewMetadataResponseTopicPartition()
	r.Partition = p.ID
	r.LeaderEpoch = int32(p.LeaderEpoch)
	r.Replicas, r.ISR = m.nodes(version, p.Replicas), m.nodes(version, p.ISR)
	for i, id := range p.Replicas {
		if m.offline(p, i) {
			r.OfflineReplicas = append(r.OfflineReplicas, int32(id))
		}
	}
	r.Leader = int32(protocol.NoNode)
	leader, ok := m.broker(p.Leader)
	switch {
	case !ok:
		r.ErrorCode = int16(protocol.ErrLeaderNotAvailable)
	case !leader.listens:
		r.ErrorCode = int16(protocol.ErrListenerNotFound)
		if version < 6 {
			r.ErrorCode = int16(protocol.ErrLeaderNotAvailable)
		}
	default:
		r.Leader = int32(p.Leader)
		if len(r.Replicas) < len(p.Replicas) || len(r.ISR) < len(p.ISR) {
			r.ErrorCode = int16(protocol.ErrReplicaNotAvailable)
		}
	}
	return r
}

// nodes lists replicas. In v0, it omits those that are down or that the client cannot reach.
func (m *metadataBuilder) nodes(version int16, ids []protocol.NodeID) []int32 {
	if cap(m.ids)-len(m.ids) < len(ids) || m.ids == nil {
		// Enough for the replicas and the ISR of a few partitions.
		m.ids = make([]int32, 0, max(len(ids), 6*m.expected, 12))
	}
	from := len(m.ids)
	for _, id := range ids {
		if version == 0 {
			if b, ok := m.broker(id); !ok || b.Fenced || !b.listens {
				continue
			}
		}
		m.ids = append(m.ids, int32(id))
	}
	return m.ids[from:len(m.ids):len(m.ids)]
}

func (m *metadataBuilder) broker(id protocol.NodeID) (knownBroker, bool) {
	if m.known == nil {
		m.known = []knownBroker{}
		for b := range m.img.Brokers() {
			_, ok := shared.Endpoint(b.Endpoints, m.listener)
			m.known = append(m.known, knownBroker{b, ok})
		}
	}
	i, ok := slices.BinarySearchFunc(m.known, id, func(b knownBroker, id protocol.NodeID) int { return cmp.Compare(b.ID, id) })
	if !ok {
		return knownBroker{}, false
	}
	return m.known[i], true
}

// offline reports whether replica i is offline: its broker is down or lacks the client's listener,
// or its directory is lost.
func (m *metadataBuilder) offline(p *metadata.Partition, i int) bool {
	b, ok := m.broker(p.Replicas[i])
	if !ok || b.Fenced || !b.listens {
		return true
	}
	if i >= len(p.Directories) || len(b.LogDirs) == 0 {
		return false
	}
	switch dir := p.Directories[i]; dir {
	case protocol.UnassignedDir, protocol.MigratingDir:
		return false
	case protocol.LostDir:
		return true
	default:
		return !slices.Contains(b.LogDirs, dir)
	}
}
