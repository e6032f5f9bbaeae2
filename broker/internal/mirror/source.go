package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/protocol"
)

// Access is the way to a source.
type Access struct {
	Bootstrap []string
	// Dial connects to a broker of the source. A connection for records has one request at a time,
	// and a response is valid until the next.
	Dial func(ctx context.Context, address string, forRecords bool) (peer.Conn, error)
}

const (
	dialTimeout = 5 * time.Second
	// requestTimeout limits all requests but Fetch, which may take any time while its response keeps arriving.
	requestTimeout = 15 * time.Second
)

// request sends a request to the source within requestTimeout.
func request[R kmsg.Response](ctx context.Context, conn peer.Conn, req kmsg.Request) (none R, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := conn.Request(ctx, req)
	if err != nil {
		return none, err
	}
	return resp.(R), nil
}

// minMetadataVersion is that of Kafka 2.1. Earlier versions may create the topics that they ask for.
const minMetadataVersion = 7

// describeTopics asks for the named topics, or for all if names is nil. It refuses another cluster's response.
func (m *mirror) describeTopics(ctx context.Context, conn peer.Conn, names []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	if version, err := conn.Version(req); err != nil || version < minMetadataVersion {
		return nil, errors.New("the source is older than Kafka 2.1, or the address is not that of a broker; " +
			"a mirror needs Metadata version 7, so Azure Event Hubs is not supported")
	}
	if names != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(names))
		for i := range names {
			req.Topics[i].Topic = &names[i]
		}
	}
	resp, err := request[*kmsg.MetadataResponse](ctx, conn, req)
	switch {
	case err != nil:
		return nil, err
	case resp.ClusterID == nil:
		return nil, errors.New("the source has no cluster ID")
	case *resp.ClusterID != m.clusterID:
		return nil, fmt.Errorf("the address leads to the cluster %.100q, but the source's cluster ID is %q", *resp.ClusterID, m.clusterID)
	}
	return resp, nil
}

// connect opens a connection, and checks the cluster ID, because a name may have come to lead elsewhere.
func (m *mirror) connect(ctx context.Context, address string, forRecords bool) (peer.Conn, error) {
	access, err := m.cfg.Open(m.name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := access.Dial(ctx, address, forRecords)
	if err != nil {
		return nil, fmt.Errorf("connect to the source at %s: %w", address, err)
	}
	if _, err := m.describeTopics(ctx, conn, []string{}); err != nil {
		_ = conn.Close() // the other error says more
		return nil, fmt.Errorf("connect to the source at %s: %w", address, err)
	}
	return conn, nil
}

// source holds one goroutine's connections to the source, except those for records.
type source struct {
	*mirror
	conns map[string]peer.Conn
	view
	// seed is the address that describe asks first. After a successful call, it is the one that has responded.
	seed   string
	turn   int // of the addresses that are tried
	prober prober
}

func newSource(m *mirror) *source { return &source{mirror: m, conns: make(map[string]peer.Conn)} }

// with calls use with a connection, which it closes after an error.
func (s *source) with(ctx context.Context, address string, use func(peer.Conn) error) error {
	if s.conns[address] == nil {
		conn, err := s.connect(ctx, address, false)
		if err != nil {
			return err
		}
		s.conns[address] = conn
	}
	err := use(s.conns[address])
	if err != nil {
		s.disconnect(address)
	}
	return err
}

func (s *source) disconnect(address string) {
	_ = s.conns[address].Close() // it is discarded anyway
	delete(s.conns, address)
}

func (s *source) close() {
	s.prober.close()
	s.disconnectExcept(nil)
	s.seed = ""
}

// cluster is a Metadata response.
type cluster struct {
	topics map[string]*kmsg.MetadataResponseTopic
	// hasEpochs is false before version 9, in which brokers could give out stale leader epochs.
	hasEpochs bool
}

// describe asks a broker for topics, as describeTopics does. It keeps to one broker until that fails or
// another proves to have newer metadata, so that successive results do not go back and forth.
func (s *source) describe(ctx context.Context, names []string) (cluster, error) {
	access, err := s.cfg.Open(s.name)
	if err != nil {
		return cluster{}, err
	}
	s.applyProbe(ctx, access.Bootstrap)
	c, err := s.describeAtAny(ctx, access.Bootstrap, names)
	s.maybeProbe(ctx, access.Bootstrap)
	return c, err
}

// describeAtAny returns the first response that is not stale. If all look stale, the source itself may have gone
// back, as after a restore. The first is then accepted, unless it lists a broker that could not be asked.
func (s *source) describeAtAny(ctx context.Context, bootstrap, names []string) (cluster, error) {
	var stale []brokerMetadata
	var unreachable []string
	var firstErr error
	for _, address := range s.candidates(bootstrap) {
		got, err := s.describeAt(ctx, address, names)
		switch {
		case err != nil:
			unreachable, firstErr = append(unreachable, address), cmp.Or(firstErr, err)
		case s.isStale(got):
			stale = append(stale, got)
		default:
			return s.learn(got), nil
		}
	}
	s.seed = ""
	if len(stale) == 0 {
		return cluster{}, firstErr
	}
	for _, address := range unreachable {
		if s.brokers.has(address) && stale[0].brokers.has(address) {
			return cluster{}, fmt.Errorf("the source's broker at %s has outdated metadata, so it may be cut off from its cluster, "+
				"and the broker at %s does not respond", stale[0].address, address)
		}
	}
	return s.learn(stale[0]), nil
}

// candidates returns the addresses to ask, in order. The bootstrap servers follow the seed, so that
// the source's file decides where the source is.
func (s *source) candidates(bootstrap []string) (addresses []string) {
	s.turn++
	listed := slices.Sorted(maps.Values(s.brokers))
	for _, address := range slices.Concat([]string{s.seed}, rotated(bootstrap, s.turn), []string{s.origin}, rotated(listed, s.turn)) {
		isKnown := slices.Contains(bootstrap, address) || slices.Contains(listed, address)
		if isKnown && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

func (s *source) describeAt(ctx context.Context, address string, names []string) (got brokerMetadata, _ error) {
	describe := func(conn peer.Conn) error {
		resp, err := s.describeTopics(ctx, conn, names)
		if err == nil {
			got = newBrokerMetadata(address, names, resp)
		}
		return err
	}
	wasConnected := s.conns[address] != nil
	err := s.with(ctx, address, describe)
	if err != nil && wasConnected && !errors.Is(err, context.DeadlineExceeded) {
		err = s.with(ctx, address, describe) // the broker may have closed an idle connection
	}
	return got, err
}

func rotated[T any](all []T, by int) []T {
	if len(all) == 0 {
		return nil
	}
	return slices.Concat(all[by%len(all):], all[:by%len(all)])
}

// learn accepts a response, and makes its broker the seed.
func (s *source) learn(got brokerMetadata) cluster {
	s.seed = got.address
	s.accept(got)
	s.disconnectExcept(append(slices.Collect(maps.Values(s.brokers)), s.seed))
	return got.cluster
}

func (s *source) disconnectExcept(keep []string) {
	for _, address := range slices.Sorted(maps.Keys(s.conns)) {
		if !slices.Contains(keep, address) {
			s.disconnect(address)
		}
	}
}

// errTopicGone is for a topic that the source has deleted, or has created again.
var errTopicGone = errors.New("the topic stays as it is here; copy it again with klamm mirror recopy, or fail it over")

// errTopicMissing is the errTopicGone of a name that a response lacks. Only confirmDeletions can tell why it does.
var errTopicMissing = fmt.Errorf("the source no longer has the topic; %w", errTopicGone)

// topic returns a topic, if it is the one with an ID. Either side may lack the ID.
func (c cluster) topic(name, id string) (*kmsg.MetadataResponseTopic, error) {
	t := c.topics[name]
	if t == nil || protocol.Error(t.ErrorCode) == protocol.ErrUnknownTopicOrPartition {
		return nil, errTopicMissing
	}
	if code := protocol.Error(t.ErrorCode); code != protocol.None {
		return nil, refusedBySource(code)
	}
	if now := idOf(t); id != "" && now != "" && now != id {
		return nil, fmt.Errorf("the source has deleted the topic and created it again, with the ID %s; %w", now, errTopicGone)
	}
	return t, nil
}

func idOf(t *kmsg.MetadataResponseTopic) string {
	if id := protocol.UUID(t.TopicID); id != protocol.ZeroUUID {
		return id.String()
	}
	return ""
}

func refusedBySource(code protocol.Error) error {
	if code == protocol.ErrTopicAuthorizationFailed || code == protocol.ErrGroupAuthorizationFailed {
		return fmt.Errorf("the source denies access with %w; the mirror's user needs Read, Describe and DescribeConfigs on the topics, and Describe on the groups", code)
	}
	return fmt.Errorf("the source responds with %w", code)
}

// route is where a partition is on the source.
type route struct {
	address string
	epoch   int32         // of the leader, or -1
	topicID protocol.UUID // zero if the source has none
}

func (s *source) routeOf(c cluster, t *kmsg.MetadataResponseTopic, index int32) (route, error) {
	if int(index) >= len(t.Partitions) || t.Partitions[index].Partition != index {
		return route{}, fmt.Errorf("the source's topic has only %d partition(s)", len(t.Partitions))
	}
	p := t.Partitions[index]
	r := route{address: s.brokers[p.Leader], epoch: -1, topicID: t.TopicID}
	if c.hasEpochs {
		r.epoch = p.LeaderEpoch
	}
	if r.address == "" {
		return route{}, errors.New("the partition has no leader on the source")
	}
	return r, nil
}

// The timestamps with which ListOffsets asks for the ends of a log.
const latest, earliest int64 = -1, -2

// offsetQuery asks a leader about one partition.
type offsetQuery struct {
	protocol.TopicPartition
	epoch int32
}

// listOffsets returns one end of each partition, or fails for the first that lacks it. The queries are sorted by topic.
func listOffsets(ctx context.Context, conn peer.Conn, which int64, queries []offsetQuery) (map[protocol.TopicPartition]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	for _, q := range queries {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != q.Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: q.Topic})
		}
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = q.Partition, q.epoch, which
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := request[*kmsg.ListOffsetsResponse](ctx, conn, req)
	if err != nil {
		return nil, err
	}
	offsets := make(map[protocol.TopicPartition]int64, len(queries))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			tp := protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			if code := protocol.Error(p.ErrorCode); code != protocol.None {
				return nil, topicErrorf(tp.Topic, "list the offsets of %s: %w", tp, refusedBySource(code))
			}
			if p.Offset >= 0 {
				offsets[tp] = p.Offset
			}
		}
	}
	for _, q := range queries {
		if _, ok := offsets[q.TopicPartition]; !ok {
			return nil, fmt.Errorf("the source has listed no offset for %s", q.TopicPartition)
		}
	}
	return offsets, nil
}
