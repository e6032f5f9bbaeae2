package mirrorgroups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

const (
	// groupsPerRequest limits a request for several groups. A broker may serve share groups one after the other.
	groupsPerRequest      = 500
	shareGroupsPerRequest = 32
	// parallelRequests share a connection to a source that takes one group in a request, which hides the round trip.
	parallelRequests = 16
)

// Selection says which positions of the source to read.
type Selection struct {
	Group, Topic func(name string) bool
	// Known are the positions here. Their groups are read even if no broker lists them, as happens while a
	// coordinator moves or is offline.
	Known Positions
}

// Source has the selected groups of a mirror's source.
type Source struct {
	// Groups are those that the brokers list, by name. Unselected names the others.
	Groups     []SourceGroup
	Unselected []string
	Positions  Positions
	// Elsewhere has the groups with a position in a topic that is not selected.
	Elsewhere map[Text]bool
	// Hidden has the groups of Selection.Known that the principal may not describe.
	Hidden map[Text]bool
	// Err says why some groups or positions are missing.
	Err error

	selection Selection
	mu        sync.Mutex // guards the maps during ReadSource
}

// SourceGroup is a group as the source lists it. The state is empty before Kafka 2.6.
type SourceGroup struct {
	Name, Type, State string
	Coordinator       int32
}

// The types of groups that differ for a mirror.
const classicType, shareType = "classic", "share"

// ReadSource reads the positions of the selected groups. A part that fails does not stop the others.
func ReadSource(ctx context.Context, c Cluster, selection Selection) *Source {
	s := &Source{Positions: make(Positions), Elsewhere: make(map[Text]bool), Hidden: make(map[Text]bool), selection: selection}
	groups := s.list(ctx, c)
	for key, here := range selection.Known {
		name := string(key.Group)
		isOnlyHere := here.Standing == Moved && here.SourceOffset == NoOffset
		if groups[name] == nil && !isOnlyHere && selection.Group(name) {
			groups[name] = &SourceGroup{Name: name, Coordinator: noCoordinator}
			if key.Share {
				groups[name].Type = shareType
			}
		}
	}
	s.fail(c.withAny(ctx, func(conn kmsg.Requestor) error { return s.findCoordinators(ctx, conn, groups) }))
	consumers, shares := make(map[int32][]string), make(map[int32][]string)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		switch g := groups[name]; {
		case !slices.Contains(c.Brokers, g.Coordinator):
			s.fail(fmt.Errorf("the group %.250q has no coordinator on the source", name))
		case g.Type == shareType:
			shares[g.Coordinator] = append(shares[g.Coordinator], name)
		default:
			consumers[g.Coordinator] = append(consumers[g.Coordinator], name)
		}
	}
	for _, broker := range c.Brokers {
		if len(consumers[broker])+len(shares[broker]) > 0 {
			s.fail(c.With(ctx, broker, func(conn kmsg.Requestor) error {
				return cmp.Or(s.fetchOffsets(ctx, conn, consumers[broker]), s.fetchStartOffsets(ctx, conn, shares[broker]))
			}))
		}
	}
	return s
}

const noCoordinator = -1

func (s *Source) fail(err error) { s.Err = cmp.Or(s.Err, err) }

// withAny tries the brokers until use succeeds with one.
func (c Cluster) withAny(ctx context.Context, use func(kmsg.Requestor) error) error {
	err := errors.New("the source lists no broker")
	for _, broker := range c.Brokers {
		err = c.With(ctx, broker, use)
		if err == nil {
			break
		}
	}
	return err
}

// list returns the selected groups. It trusts neither of two brokers that list the same one.
func (s *Source) list(ctx context.Context, c Cluster) map[string]*SourceGroup {
	groups := make(map[string]*SourceGroup)
	for _, broker := range c.Brokers {
		var resp *kmsg.ListGroupsResponse
		err := c.With(ctx, broker, func(conn kmsg.Requestor) (err error) {
			req := kmsg.NewPtrListGroupsRequest()
			wire.Proof.Set(&req.UnknownTags, nil) // a replaced coordinator would miss groups
			resp, err = req.RequestWith(ctx, conn)
			return err
		})
		if err == nil && resp.ErrorCode != 0 {
			err = protocol.Error(resp.ErrorCode)
		}
		if err != nil {
			s.fail(fmt.Errorf("list the groups of the source's broker %d: %w", broker, err))
			continue
		}
		for _, listed := range resp.Groups {
			switch {
			case !s.selection.Group(listed.Group):
				s.Unselected = append(s.Unselected, listed.Group)
			case groups[listed.Group] != nil:
				groups[listed.Group].Coordinator = noCoordinator
			default:
				g := SourceGroup{listed.Group, cmp.Or(strings.ToLower(listed.GroupType), classicType), listed.GroupState, broker}
				groups[g.Name], s.Groups = &g, append(s.Groups, g)
			}
		}
	}
	slices.Sort(s.Unselected)
	slices.SortFunc(s.Groups, func(a, b SourceGroup) int { return strings.Compare(a.Name, b.Name) })
	return groups
}

// findCoordinators completes the groups that lack one, and removes those that the principal may not describe.
func (s *Source) findCoordinators(ctx context.Context, conn kmsg.Requestor, groups map[string]*SourceGroup) error {
	exists, err := s.checkOffsetsTopic(ctx, conn)
	if err != nil {
		return err
	}
	if !exists { // FindCoordinator would create it, and a mirror only reads its source
		maps.DeleteFunc(groups, func(_ string, g *SourceGroup) bool { return g.Coordinator == noCoordinator })
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(groups)), func(name string) bool { return groups[name].Coordinator != noCoordinator })
	return inBatches(names, func(names []string) (served int, _ error) {
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorKey: names[0], CoordinatorKeys: names}).RequestWith(ctx, conn)
		if err != nil {
			return 0, err
		}
		const firstBatchedVersion = 4
		if resp.Version < firstBatchedVersion {
			names, resp.Coordinators = names[:1], []kmsg.FindCoordinatorResponseCoordinator{{Key: names[0], NodeID: resp.NodeID, ErrorCode: resp.ErrorCode}}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, found := range resp.Coordinators {
			switch code := protocol.Error(found.ErrorCode); {
			case code == protocol.ErrGroupAuthorizationFailed:
				delete(groups, found.Key)
				s.Hidden[Text(found.Key)] = true
			case code == protocol.None && groups[found.Key] != nil:
				groups[found.Key].Coordinator = found.NodeID
			}
		}
		return len(names), nil
	})
}

// checkOffsetsTopic notes an offline partition of __consumer_offsets, whose groups no broker lists. A principal
// that may not describe the topic notices that only by the groups of Selection.Known.
func (s *Source) checkOffsetsTopic(ctx context.Context, conn kmsg.Requestor) (mayExist bool, _ error) {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(protocol.OffsetsTopic)}}}).RequestWith(ctx, conn)
	if err != nil {
		return false, err
	}
	for _, t := range resp.Topics {
		if protocol.Error(t.ErrorCode) == protocol.ErrUnknownTopicOrPartition {
			return false, nil
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				s.fail(fmt.Errorf("%s-%d has no leader on the source, so the groups in it are unavailable", protocol.OffsetsTopic, p.Partition))
			}
		}
	}
	return true, nil
}

// inBatches calls send for some groups at a time. It returns how many it has served, which is 0 if the connection
// has failed. If the source's version takes only one group in a request, the others are sent concurrently.
func inBatches(groups []string, send func(groups []string) (served int, _ error)) (failed error) {
	for len(groups) > 0 {
		batch := groups[:min(len(groups), groupsPerRequest)]
		served, err := send(batch)
		failed, groups = cmp.Or(failed, err), groups[served:]
		if served == 0 {
			return failed
		}
		if served < len(batch) {
			break
		}
	}
	var requests errgroup.Group
	requests.SetLimit(parallelRequests)
	for one := range slices.Chunk(groups, 1) {
		requests.Go(func() error {
			_, err := send(one)
			return err
		})
	}
	return cmp.Or(failed, requests.Wait())
}

func (s *Source) fetchOffsets(ctx context.Context, conn kmsg.Requestor, groups []string) error {
	return inBatches(groups, func(groups []string) (served int, failed error) {
		req := &kmsg.OffsetFetchRequest{Group: groups[0]}
		for _, group := range groups {
			req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: group, MemberEpoch: -1})
		}
		response, err := conn.Request(ctx, wire.OffsetFetchByName{OffsetFetchRequest: req})
		if err != nil {
			return 0, err
		}
		resp := response.(*kmsg.OffsetFetchResponse)
		const firstBatchedVersion = 8
		if resp.Version < firstBatchedVersion {
			groups, resp.Groups = groups[:1], []kmsg.OffsetFetchResponseGroup{onlyGroup(groups[0], resp)}
		}
		for _, g := range resp.Groups {
			failed = cmp.Or(failed, groupError(g.Group, g.ErrorCode))
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					position := Position{Key: Key{Group: Text(g.Group), Topic: t.Topic, Partition: p.Partition}, Offset: p.Offset}
					if p.Metadata != nil {
						position.Metadata = Text(*p.Metadata)
					}
					failed = cmp.Or(failed, s.add(position, p.ErrorCode))
				}
			}
		}
		return len(groups), cmp.Or(failed, checkCount(len(resp.Groups), len(groups)))
	})
}

// onlyGroup returns a response for one group in the layout for several.
func onlyGroup(name string, resp *kmsg.OffsetFetchResponse) kmsg.OffsetFetchResponseGroup {
	g := kmsg.OffsetFetchResponseGroup{Group: name, ErrorCode: resp.ErrorCode}
	for _, t := range resp.Topics {
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(p))
		}
		g.Topics = append(g.Topics, topic)
	}
	return g
}

func (s *Source) fetchStartOffsets(ctx context.Context, conn kmsg.Requestor, names []string) (failed error) {
	for batch := range slices.Chunk(names, shareGroupsPerRequest) {
		req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		for _, group := range batch {
			req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: group})
		}
		resp, err := req.RequestWith(ctx, conn)
		if err != nil {
			return err
		}
		for _, g := range resp.Groups {
			failed = cmp.Or(failed, groupError(g.GroupID, g.ErrorCode))
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					key := Key{Group: Text(g.GroupID), Topic: t.Topic, Partition: p.Partition, Share: true}
					failed = cmp.Or(failed, s.add(Position{Key: key, Offset: p.StartOffset}, p.ErrorCode))
				}
			}
		}
		failed = cmp.Or(failed, checkCount(len(resp.Groups), len(batch)))
	}
	return failed
}

// add keeps a position of a selected topic. The error of another topic does not count.
func (s *Source) add(p Position, code int16) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.selection.Topic(p.Topic):
		s.Elsewhere[p.Group] = true
	case code != 0:
		return groupError(string(p.Group), code)
	case p.Offset >= 0:
		s.Positions[p.Key] = p
	}
	return nil
}

func groupError(group string, errorCode int16) error {
	switch code := protocol.Error(errorCode); code {
	case protocol.None, protocol.ErrGroupIDNotFound:
		return nil
	case protocol.ErrGroupAuthorizationFailed:
		return fmt.Errorf("the source denies access to the group %.250q with %w; the mirror's user needs Describe on the groups", group, code)
	default:
		return fmt.Errorf("read the offsets of the group %.250q: the source responds with %w", group, code)
	}
}

func checkCount(got, want int) error {
	if got != want {
		return fmt.Errorf("the source has responded for %d of %d groups", got, want)
	}
	return nil
}
