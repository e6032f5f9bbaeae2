package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// StopCheck says whether nodes can be stopped together.
type StopCheck struct {
	Safe       bool                `json:"safe"`
	Nodes      []int32             `json:"nodes"`
	Partitions []AffectedPartition `json:"partitions"`
	Voters     RemainingVoters     `json:"voters"`
}

// AffectedPartition is a partition that the stop would impair.
type AffectedPartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Why       string  `json:"why"`
	Leader    int32   `json:"leader"`
	ISR       []int32 `json:"isr"`
	Replicas  []int32 `json:"replicas"`
	MinInSync int     `json:"minInSync"` // no more than there are replicas
	// LostRecords is the largest number of records, acknowledged with acks=1, that the next leader may lack.
	LostRecords int64 `json:"lostRecords,omitempty"`
}

// RemainingVoters counts all voters, those that would remain in sync, and the majority.
// Concerned is set if one of the nodes is a voter.
type RemainingVoters struct {
	Concerned bool    `json:"concerned"`
	All       int     `json:"all"`
	Left      int     `json:"left"`
	Needed    int     `json:"needed"`
	Lagging   []int32 `json:"lagging,omitempty"` // the other voters that have not caught up, sorted
}

// voterWait is how long a voter has to catch up after the check has started. Kafka's
// voters fetch twice a second, and one that has just died still looks in sync.
const voterWait = 5 * time.Second

// CanStop checks whether the nodes can be stopped together: their partitions keep
// their acknowledged records and min.insync.replicas, and a majority of the voters remains.
func (c *Client) CanStop(ctx context.Context, nodes ...int32) (*StopCheck, error) {
	var check *StopCheck
	err := c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		began := time.Now()
		ask := func(ctx context.Context) (*Quorum, error) { return voters(ctx, conn) }
		stop := c.reportDelay(errNoController)
		quorum, err := ask(ctx)
		stop()
		if err != nil {
			return err
		}
		if err := checkNodes(ctx, conn, quorum, nodes); err != nil {
			return err
		}
		// By the end of this wait, a broker that has just died has also left the ISRs.
		left, err := votersWithout(ctx, ask, quorum, nodes, began.Add(min(voterWait, c.cfg.Timeout/2)))
		if err != nil {
			return err
		}
		req := kmsg.NewPtrMetadataRequest() // all topics
		req.AllowAutoTopicCreation = false
		resp, err := conn.Request(ctx, req)
		if err != nil {
			return err
		}
		cluster := resp.(*kmsg.MetadataResponse)
		topics := cluster.Topics
		if err := c.checkSeesAllOn(ctx, conn, nodes, topics); err != nil {
			return err
		}
		minInSync, err := minInSyncReplicas(ctx, conn, topics)
		if err != nil {
			return err
		}
		backlogs := c.askBacklogs(ctx, cluster, nodes)
		affected, err := withoutRecoverable(ctx, conn, affectedPartitions(topics, minInSync, backlogs, nodes), backlogs, nodes)
		if err != nil {
			return err
		}
		check = &StopCheck{Nodes: nodes, Partitions: affected, Voters: left}
		check.Safe = len(check.Partitions) == 0 && (!check.Voters.Concerned || check.Voters.Left >= check.Voters.Needed)
		return nil
	})
	return check, err
}

// checkSeesAllOn fails if the nodes may hold a topic that the Metadata response omits, because
// the principal may not describe it.
func (c *Client) checkSeesAllOn(ctx context.Context, conn *client.Conn, nodes []int32, visible []topicMetadata) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	problem.Call.Ask(req, problem.Question{})
	cluster, err := req.RequestWith(ctx, conn)
	if err != nil {
		return err
	}
	running := slices.DeleteFunc(cluster.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return !slices.Contains(nodes, b.NodeID) })
	if len(running) == 0 {
		return nil
	}
	report, err := problem.Call.ReadIfAny(cluster)
	if err != nil {
		return err
	}
	var hidden int
	if report != nil {
		hidden = report.HiddenTopics
	} else if hidden, err = c.hiddenTopicsOn(ctx, running, visible); err != nil {
		return err
	}
	if hidden > 0 {
		return protocol.Errorf(protocol.ErrTopicAuthorizationFailed, "the check needs Describe on all topics, and this principal lacks it for %d", hidden)
	}
	return nil
}

// hiddenTopicsOn reads the log directories of brokers that give no report.
func (c *Client) hiddenTopicsOn(ctx context.Context, brokers []kmsg.DescribeClusterResponseBroker, visible []topicMetadata) (int, error) {
	var all []kmsg.DescribeLogDirsResponseDir
	for _, b := range brokers {
		dirs, err := describeLogDirs(ctx, c.neededBroker(b.NodeID))
		if err != nil {
			return 0, fmt.Errorf("list the replicas of broker %d: %w", b.NodeID, err)
		}
		all = append(all, dirs...)
	}
	return c.hiddenTopics(ctx, all, visible)
}

// AwaitCanStop repeats CanStop until it is safe or the limit has passed, and returns the
// last result. The limit includes the checks.
func (c *Client) AwaitCanStop(ctx context.Context, limit time.Duration, nodes ...int32) (*StopCheck, error) {
	return awaitWithin(ctx, c, limit, func(ctx context.Context) (*StopCheck, error) { return c.CanStop(ctx, nodes...) },
		func(check *StopCheck, err error) bool { return err != nil || check.Safe })
}

func voters(ctx context.Context, conn *client.Conn) (*Quorum, error) {
	response, err := conn.Request(ctx, describeQuorum())
	if err != nil {
		return nil, err
	}
	quorum, _, err := readQuorum(response.(*kmsg.DescribeQuorumResponse))
	return quorum, err
}

// votersWithout counts the voters other than nodes. It waits until enough of them have
// caught up since the first response, or until the deadline.
func votersWithout(ctx context.Context, ask func(context.Context) (*Quorum, error), first *Quorum, nodes []int32, deadline time.Time) (RemainingVoters, error) {
	since := latest(first)
	for quorum := first; ; {
		left := wouldVote(quorum, since, nodes)
		if !left.Concerned || left.Left >= left.Needed || time.Now().After(deadline) {
			return left, nil
		}
		if !wait.Sleep(ctx, retryPause) {
			return RemainingVoters{}, ctx.Err()
		}
		var err error
		if quorum, err = ask(ctx); err != nil {
			return RemainingVoters{}, err
		}
		if quorum.Epoch != first.Epoch { // the timestamps are from another clock
			return RemainingVoters{}, errors.New("the active controller changed during the check")
		}
	}
}

// checkNodes refuses nodes that the cluster does not have, which could always be stopped.
func checkNodes(ctx context.Context, conn *client.Conn, quorum *Quorum, nodes []int32) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeFencedBrokers = 1, true
	response, err := conn.Request(ctx, req)
	if err != nil {
		return err
	}
	resp := response.(*kmsg.DescribeClusterResponse)
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return refusal(code, resp.ErrorMessage)
	}
	for _, id := range nodes {
		broker := slices.ContainsFunc(resp.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id })
		if !broker && !slices.ContainsFunc(slices.Concat(quorum.Voters, quorum.Observers), func(r QuorumReplica) bool { return r.Node == id }) {
			return finalError{fmt.Errorf("the cluster has no node %d", id)}
		}
	}
	return nil
}

// minInSyncReplicas returns the effective min.insync.replicas of each topic.
func minInSyncReplicas(ctx context.Context, from kmsg.Requestor, topics []kmsg.MetadataResponseTopic) (map[string]int, error) {
	const key = "min.insync.replicas"
	resources := make([]ConfigResource, len(topics))
	for i := range topics {
		resources[i] = TopicResource(text(topics[i].Topic))
	}
	configs, err := describeConfigs(ctx, from, resources, key)
	if err != nil {
		return nil, err
	}
	found := make(map[string]int, len(configs))
	for r, entries := range configs {
		if len(entries) != 1 {
			return nil, fmt.Errorf("%s: the DescribeConfigs response lacks %s", r, key)
		}
		if found[r.Name], err = strconv.Atoi(text(entries[0].Value)); err != nil {
			return nil, fmt.Errorf("%s: %s: %w", r, key, err)
		}
	}
	return found, nil
}

// backlogs has what the leaders say about the followers that lack acknowledged records.
type backlogs map[topicIndex]liveness.Backlog

// hasSuccessor reports whether one of the candidates is not behind in a partition.
func (all backlogs) hasSuccessor(key topicIndex, candidates []int32) bool {
	return len(idsWithout(candidates, protocol.Int32s(all[key].Behind))) > 0
}

// askBacklogs asks the running brokers among the nodes. It omits a broker that does not respond, because an
// operator must be able to stop a frozen broker. Kafka's brokers and earlier releases describe no backlogs.
func (c *Client) askBacklogs(ctx context.Context, cluster *kmsg.MetadataResponse, nodes []int32) backlogs {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout/4)
	defer cancel()
	var brokers []Broker
	for _, b := range cluster.Brokers {
		if slices.Contains(nodes, b.NodeID) {
			brokers = append(brokers, Broker{ID: b.NodeID, Address: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))})
		}
	}
	all := make(backlogs)
	for _, p := range c.probeBrokers(ctx, text(cluster.ClusterID), brokers, probeRequest{question: problem.Question{Backlogs: true}}) {
		if p.report == nil {
			continue
		}
		for _, b := range p.report.Backlogs {
			all[topicIndex{b.Topic, b.Partition}] = b
		}
	}
	return all
}

// affectedPartitions returns the partitions that depend on nodes, sorted.
func affectedPartitions(topics []kmsg.MetadataResponseTopic, minInSync map[string]int, backlogs backlogs, nodes []int32) []AffectedPartition {
	stopped := func(id int32) bool { return slices.Contains(nodes, id) }
	all := []AffectedPartition{}
	for i := range topics {
		required, ok := minInSync[*topics[i].Topic]
		if !ok {
			continue
		}
		for _, p := range topics[i].Partitions {
			s := AffectedPartition{
				Topic: *topics[i].Topic, Partition: p.Partition, Leader: p.Leader, ISR: p.ISR, Replicas: p.Replicas,
				MinInSync: min(required, len(p.Replicas)),
			}
			key, left := topicIndex{s.Topic, p.Partition}, slices.DeleteFunc(slices.Clone(p.ISR), stopped)
			switch {
			case p.Leader < 0 && slices.ContainsFunc(p.Replicas, stopped):
				s.Why = "leaderless"
			case len(left) == len(p.ISR):
				continue
			case backlogs[key].Records > 0 && !backlogs.hasSuccessor(key, left):
				s.Why, s.LostRecords = "losing records", backlogs[key].Records
			case !slices.ContainsFunc(left, func(id int32) bool { return !slices.Contains(p.OfflineReplicas, id) }):
				// A damaged replica, or one on a full disk, can be both in sync and offline.
				s.Why = "offline"
			case len(left) < s.MinInSync:
				s.Why = "no acks=all"
			default:
				continue
			}
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b AffectedPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

// withoutRecoverable omits the partitions that already refuse acks=all, and that an eligible leader replica would take
// over with enough running followers. Stopping a leader that its followers cannot reach makes them writable again.
// The leader must have said that the replica has every acknowledged record.
func withoutRecoverable(ctx context.Context, from kmsg.Requestor, affected []AffectedPartition, backlogs backlogs, nodes []int32) ([]AffectedPartition, error) {
	req, wanted := kmsg.NewPtrDescribeTopicPartitionsRequest(), make(map[topicIndex]int)
	for _, p := range affected {
		_, isDescribed := backlogs[topicIndex{p.Topic, p.Partition}]
		if !isDescribed || len(p.ISR) >= p.MinInSync || len(idsWithout(p.ISR, nodes)) > 0 {
			continue
		}
		wanted[topicIndex{p.Topic, p.Partition}] = p.MinInSync
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
			req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: p.Topic})
		}
	}
	recoverable := make(map[topicIndex]bool)
	for hasMore := len(wanted) > 0; hasMore; {
		resp, err := req.RequestWith(ctx, from)
		if errors.Is(err, protocol.ErrUnsupportedVersion) {
			break // No replica is known to be eligible.
		}
		if err != nil {
			return nil, fmt.Errorf("describe the eligible leader replicas: %w", err)
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				key, running := topicIndex{text(t.Topic), p.Partition}, idsWithout(p.Replicas, slices.Concat(nodes, p.OfflineReplicas))
				minInSync, isWanted := wanted[key]
				eligible := slices.DeleteFunc(p.EligibleLeaderReplicas, func(id int32) bool { return !slices.Contains(running, id) })
				recoverable[key] = isWanted && len(running) >= minInSync && backlogs.hasSuccessor(key, eligible)
			}
		}
		if hasMore = resp.NextCursor != nil; hasMore {
			req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: resp.NextCursor.Topic, Partition: resp.NextCursor.Partition}
		}
	}
	return slices.DeleteFunc(affected, func(p AffectedPartition) bool { return recoverable[topicIndex{p.Topic, p.Partition}] }), nil
}

// latest returns the leader's current time, which it reports as the time it last caught up.
func latest(quorum *Quorum) int64 {
	now := int64(-1)
	for _, r := range slices.Concat(quorum.Voters, quorum.Observers) {
		now = max(now, r.CaughtUpMs)
	}
	return now
}

// wouldVote counts the voters other than nodes that have caught up after since, which is
// in milliseconds on the leader's clock.
func wouldVote(quorum *Quorum, since int64, nodes []int32) RemainingVoters {
	v := RemainingVoters{All: len(quorum.Voters), Needed: len(quorum.Voters)/2 + 1}
	for _, r := range quorum.Voters {
		switch {
		case slices.Contains(nodes, r.Node):
			v.Concerned = true
		case r.Node == quorum.Leader || r.CaughtUpMs > since:
			v.Left++
		default:
			v.Lagging = append(v.Lagging, r.Node)
		}
	}
	slices.Sort(v.Lagging)
	return v
}
