package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// GroupSummary is a group in a list.
type GroupSummary struct {
	ID          string `json:"group"`
	Type        string `json:"type"`
	State       string `json:"state"`
	Coordinator int32  `json:"coordinator"`
}

// Groups lists the groups that the principal may describe, by ID. If some coordinators are
// unavailable, it returns the groups of the others together with the error.
func (c *Client) Groups(ctx context.Context) ([]GroupSummary, error) { return call(ctx, c, c.groups) }

func (c *Client) groups(ctx context.Context) ([]GroupSummary, error) {
	return (&groupLister{c: c}).list(ctx)
}

// groupLister lists groups, and checks that every partition of __consumer_offsets had a coordinator
// meanwhile. Otherwise no broker lists that partition's groups, and none reports an error.
type groupLister struct {
	c *Client
	// isDenied is set once the principal may not describe __consumer_offsets.
	isDenied bool
	// wanted, if set, are the IDs of the only groups that the caller needs.
	wanted []string
}

// hasWanted reports whether a sorted list is enough for the caller, although it may be incomplete.
func (l *groupLister) hasWanted(groups []GroupSummary) bool {
	return len(l.wanted) > 0 && !slices.ContainsFunc(l.wanted, func(id string) bool {
		_, found := searchGroup(groups, id)
		return !found
	})
}

func searchGroup(sorted []GroupSummary, id string) (index int, found bool) {
	return slices.BinarySearchFunc(sorted, id, func(g GroupSummary, id string) int { return strings.Compare(g.ID, id) })
}

// groupListing is the result of one attempt.
type groupListing struct {
	groups     []GroupSummary
	partitions offsetsPartitions
	err        error // of the first broker that failed
}

// list repeats its attempt while coordinators move or load, and once a broker was found to be fenced. After
// another error it makes one more, because the other brokers may have taken over from the one that failed.
func (l *groupLister) list(ctx context.Context) ([]GroupSummary, error) {
	earlierFencings := l.c.fencings.Load()
	listing := l.attempt(ctx)
	for failures := 0; listing.err != nil && !l.hasWanted(listing.groups); {
		retriable := wire.IsRetriable(protocol.CodeOf(listing.err))
		if !retriable && l.c.fencings.Load() == earlierFencings {
			failures++
		}
		if failures > 1 || !wait.Sleep(ctx, retryPause) {
			break
		}
		// An attempt that the deadline has cut short says less than the one before.
		next := l.attempt(ctx)
		if next.err == nil || ctx.Err() == nil {
			listing = next
		}
	}
	return listing.groups, cmp.Or(listing.err, listing.partitions.checkOnline())
}

// attempt asks all brokers at once. franz-go would first ask any one of them for the list of brokers, and
// get no groups at all if that one hangs.
func (l *groupLister) attempt(ctx context.Context) groupListing {
	listing := groupListing{groups: []GroupSummary{}}
	req := metadataRequestWithoutTopics()
	if !l.isDenied {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new(protocol.OffsetsTopic)})
	}
	cluster, err := req.RequestWith(ctx, anyBroker{l.c})
	if err != nil {
		listing.err = err
		return listing
	}
	for _, topic := range cluster.Topics {
		listing.partitions = topic.Partitions
		l.isDenied = protocol.Error(topic.ErrorCode) == protocol.ErrTopicAuthorizationFailed
	}

	byBroker, errs := ask.Each(cluster.Brokers, func(b kmsg.MetadataResponseBroker) ([]GroupSummary, error) {
		broker := l.c.neededBroker(b.NodeID)
		groups, err := listGroupsAt(ctx, broker, b.NodeID, func() error {
			if l.isDenied {
				return checkKnowsFencings(ctx, broker, cluster.Brokers)
			}
			return checkLeads(ctx, broker, b.NodeID, listing.partitions.ledBy(b.NodeID))
		})
		if err != nil {
			err = fmt.Errorf("ListGroups to broker %d: %w", b.NodeID, convert(err, ""))
		}
		return groups, err
	})
	listing.err = cmp.Or(errs...)
	listing.groups = append(listing.groups, slices.Concat(byBroker...)...)
	slices.SortFunc(listing.groups, func(a, b GroupSummary) int { return strings.Compare(a.ID, b.ID) })
	// A replaced coordinator may still list the groups of its successor.
	listing.groups = slices.CompactFunc(listing.groups, func(a, b GroupSummary) bool { return a.ID == b.ID })
	return listing
}

// listGroupsAt lists one broker's groups. It checks the broker's metadata before and after that, and
// returns the groups together with a failure of that check.
func listGroupsAt(ctx context.Context, broker kmsg.Requestor, id int32, checkMetadata func() error) ([]GroupSummary, error) {
	before := checkMetadata()
	if before != nil && !isRefusal(before) {
		return nil, before
	}
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	var groups []GroupSummary
	for _, g := range resp.Groups {
		kind := cmp.Or(strings.ToLower(g.GroupType), ClassicGroup)
		groups = append(groups, GroupSummary{ID: g.Group, Type: kind, State: g.GroupState, Coordinator: id})
	}
	return groups, cmp.Or(before, checkMetadata())
}

// checkLeads fails unless a broker leads partitions of __consumer_offsets according to its own metadata.
func checkLeads(ctx context.Context, broker kmsg.Requestor, id int32, partitions []int32) error {
	if len(partitions) == 0 {
		return nil
	}
	topic, err := offsetsTopicFrom(ctx, broker)
	if err != nil {
		return err
	}
	led := offsetsPartitions(topic.Partitions).ledBy(id)
	for _, p := range partitions {
		if !slices.Contains(led, p) {
			return refusal(protocol.ErrNotCoordinator, new(fmt.Sprintf(
				"the brokers disagree about the leader of %s-%d; see klamm cluster health", protocol.OffsetsTopic, p)))
		}
	}
	return nil
}

// checkKnowsFencings fails if a broker lists one that is not running, whose groups it may have to take
// over. Unlike checkLeads it needs no permission, but it does not notice a move between running brokers.
func checkKnowsFencings(ctx context.Context, broker kmsg.Requestor, running []kmsg.MetadataResponseBroker) error {
	own, err := metadataRequestWithoutTopics().RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	for _, listed := range own.Brokers {
		if !slices.ContainsFunc(running, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == listed.NodeID }) {
			return refusal(protocol.ErrNotCoordinator, new(fmt.Sprintf(
				"the brokers disagree about whether broker %d is running; see klamm cluster health", listed.NodeID)))
		}
	}
	return nil
}

// offsetsPartitions are the partitions of __consumer_offsets as one broker sees them.
type offsetsPartitions []kmsg.MetadataResponseTopicPartition

// ledBy returns the sorted indexes of a leader's partitions.
func (partitions offsetsPartitions) ledBy(leader int32) (indexes []int32) {
	for _, p := range partitions {
		if p.Leader == leader {
			indexes = append(indexes, p.Partition)
		}
	}
	slices.Sort(indexes)
	return indexes
}

func (partitions offsetsPartitions) checkOnline() error {
	offline := partitions.ledBy(int32(protocol.NoNode))
	if len(offline) == 0 {
		return nil
	}
	return refusal(protocol.ErrCoordinatorNotAvailable, new(fmt.Sprintf(
		"the groups in partitions %v of %s are unavailable, because these have no leader; see klamm cluster health", offline, protocol.OffsetsTopic)))
}

func offsetsTopicFrom(ctx context.Context, broker kmsg.Requestor) (kmsg.MetadataResponseTopic, error) {
	resp, err := metadataFrom(ctx, broker, protocol.OffsetsTopic)
	if err != nil || len(resp.Topics) != 1 {
		return kmsg.MetadataResponseTopic{}, err
	}
	return resp.Topics[0], nil
}

// whyUnlisted explains the absence of a group from a list that had no error.
func (c *Client) whyUnlisted(ctx context.Context, id string) error {
	notFound := refusal(protocol.ErrGroupIDNotFound, new("it does not exist, or the principal may not describe it"))
	if len(id) > math.MaxInt16 { // a broker would close the connection
		return notFound
	}
	// FindCoordinator would create the topic, so it is the last resort.
	topic, err := offsetsTopicFrom(ctx, anyBroker{c})
	if err != nil || protocol.Error(topic.ErrorCode) != protocol.ErrTopicAuthorizationFailed {
		return cmp.Or(err, notFound)
	}
	var code protocol.Error
	err = c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorKey: id, CoordinatorKeys: []string{id}}).RequestWith(ctx, conn)
		if err == nil && len(resp.Coordinators) == 1 {
			code = protocol.Error(resp.Coordinators[0].ErrorCode)
		}
		return err
	})
	if err == nil && code == protocol.ErrCoordinatorNotAvailable {
		return refusal(code, new("its coordinator is not available; see klamm cluster health"))
	}
	return cmp.Or(err, notFound)
}
