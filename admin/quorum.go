package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// Quorum is the state of the controller quorum, as the active controller reports it.
type Quorum struct {
	ClusterID     string          `json:"clusterId"`
	Leader        int32           `json:"leader"`
	Epoch         int32           `json:"epoch"`
	HighWatermark int64           `json:"highWatermark"`
	Snapshot      *Snapshot       `json:"snapshot"` // null where there is none, or snapshotError says why it is unknown
	SnapshotError string          `json:"snapshotError,omitempty"`
	Voters        []QuorumReplica `json:"voters"`
	Observers     []QuorumReplica `json:"observers"`
}

// IsStatic reports whether the voters come from controller.quorum.voters (kraft.version 0).
func (q *Quorum) IsStatic() bool {
	return len(q.Voters) > 0 && q.Voters[0].DirectoryID == protocol.ZeroUUID.String()
}

// IsVoter reports whether a node is a voter, with any directory.
func (q *Quorum) IsVoter(node int32) bool {
	_, ok := findReplica(q.Voters, node, "")
	return ok
}

// Snapshot is a snapshot of the metadata log.
type Snapshot struct {
	EndOffset int64 `json:"endOffset"`
	Epoch     int32 `json:"epoch"`
	Bytes     int64 `json:"bytes"`
}

// QuorumReplica is a voter or observer. Lag counts the leader's records that it lacks.
// Unknown numbers are -1.
type QuorumReplica struct {
	Node         int32    `json:"node"`
	DirectoryID  string   `json:"directoryId"` // zero where a static quorum knows none
	Endpoints    []string `json:"endpoints,omitempty"`
	LogEndOffset int64    `json:"logEndOffset"`
	Lag          int64    `json:"lag"`
	LagMs        int64    `json:"lagMs"`
	LastFetchMs  int64    `json:"lastFetchMs"`
	CaughtUpMs   int64    `json:"lastCaughtUpMs"`
}

var errNoController = errors.New("the node is reachable, but no controller has responded; check that a majority of the voters is running")

// Quorum describes the controller quorum.
func (c *Client) Quorum(ctx context.Context) (*Quorum, error) {
	var status *Quorum
	err := c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		stop := c.reportDelay(errNoController)
		response, err := conn.Request(ctx, describeQuorum())
		stop()
		if err != nil {
			return err
		}
		var leader string
		if status, leader, err = readQuorum(response.(*kmsg.DescribeQuorumResponse)); err != nil {
			return err
		}
		req := kmsg.NewPtrDescribeClusterRequest()
		req.EndpointType = 1
		if len(c.cfg.Controllers) > 0 {
			req.EndpointType = 2
		}
		if response, err = conn.Request(ctx, req); err != nil {
			return err
		}
		resp := response.(*kmsg.DescribeClusterResponse)
		if code := protocol.Error(resp.ErrorCode); code != protocol.None {
			return refusal(code, resp.ErrorMessage)
		}
		status.ClusterID = resp.ClusterID
		if len(c.cfg.Controllers) > 0 {
			status.Snapshot, err = newestSnapshot(ctx, conn, status.Epoch)
		} else {
			status.Snapshot, err = c.snapshotAt(ctx, leader, status.Epoch)
		}
		if err != nil {
			status.SnapshotError = err.Error()
		}
		return nil
	})
	return status, err
}

func describeQuorum() *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = protocol.MetadataTopic
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	return req
}

// readQuorum converts a response. leader is the leader's address, if the response has it.
func readQuorum(resp *kmsg.DescribeQuorumResponse) (_ *Quorum, leader string, err error) {
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return nil, "", refusal(code, resp.ErrorMessage)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, "", errors.New("expected one partition in the DescribeQuorum response")
	}
	p := &resp.Topics[0].Partitions[0]
	if code := protocol.Error(p.ErrorCode); code != protocol.None {
		return nil, "", refusal(code, p.ErrorMessage)
	}
	endpoints := map[int32][]string{}
	for _, n := range resp.Nodes {
		for _, l := range n.Listeners {
			address := protocol.JoinAddress(l.Host, l.Port)
			if n.NodeID == p.LeaderID && leader == "" {
				leader = address
			}
			endpoints[n.NodeID] = append(endpoints[n.NodeID], l.Name+"://"+address)
		}
	}
	status := &Quorum{Leader: p.LeaderID, Epoch: p.LeaderEpoch, HighWatermark: p.HighWatermark}
	end, caughtUp := p.HighWatermark, int64(-1)
	for _, v := range p.CurrentVoters {
		if v.ReplicaID == p.LeaderID {
			end, caughtUp = v.LogEndOffset, v.LastCaughtUpTimestamp
		}
	}
	replicas := func(states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) []QuorumReplica {
		all := []QuorumReplica{}
		for _, s := range states {
			r := QuorumReplica{
				Node: s.ReplicaID, DirectoryID: protocol.UUID(s.ReplicaDirectoryID).String(), Endpoints: endpoints[s.ReplicaID],
				LogEndOffset: s.LogEndOffset, Lag: -1, LagMs: -1, LastFetchMs: s.LastFetchTimestamp, CaughtUpMs: s.LastCaughtUpTimestamp,
			}
			if s.LogEndOffset >= 0 {
				r.Lag = max(0, end-s.LogEndOffset)
			}
			if s.LastCaughtUpTimestamp >= 0 && caughtUp >= 0 {
				r.LagMs = max(0, caughtUp-s.LastCaughtUpTimestamp)
			}
			all = append(all, r)
		}
		slices.SortFunc(all, func(a, b QuorumReplica) int {
			return cmp.Or(cmp.Compare(a.Node, b.Node), strings.Compare(a.DirectoryID, b.DirectoryID))
		})
		return all
	}
	status.Voters, status.Observers = replicas(p.CurrentVoters), replicas(p.Observers)
	return status, leader, nil
}

// snapshotAt asks a controller whose address a broker has returned.
func (c *Client) snapshotAt(ctx context.Context, address string, epoch int32) (*Snapshot, error) {
	if address == "" {
		return nil, errors.New("ask a controller: the broker returned no controller addresses")
	}
	conn, err := c.dial(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("ask a controller: %w", err)
	}
	defer conn.Close()
	return newestSnapshot(ctx, conn, epoch)
}

// newestSnapshot asks the active controller for the snapshot that an empty follower
// would start from. It returns nil if there is none.
func newestSnapshot(ctx context.Context, conn *client.Conn, epoch int32) (*Snapshot, error) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = protocol.MetadataTopic, protocol.MetadataTopicID
	at := kmsg.NewFetchRequestTopicPartition()
	at.CurrentLeaderEpoch, at.LastFetchedEpoch, at.PartitionMaxBytes = epoch, 0, 1
	topic.Partitions = append(topic.Partitions, at)
	req.Topics = append(req.Topics, topic)
	response, err := conn.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := response.(*kmsg.FetchResponse)
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return nil, fmt.Errorf("ask for the newest snapshot: %w", code)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.New("expected one partition in the Fetch response")
	}
	p := &resp.Topics[0].Partitions[0]
	if code := protocol.Error(p.ErrorCode); code != protocol.None {
		return nil, fmt.Errorf("ask for the newest snapshot: %w", code)
	}
	if p.SnapshotID.EndOffset < 0 {
		return nil, nil
	}
	s := &Snapshot{EndOffset: p.SnapshotID.EndOffset, Epoch: p.SnapshotID.Epoch}
	s.Bytes, err = snapshotSize(ctx, conn, epoch, s)
	return s, err
}

func snapshotSize(ctx context.Context, conn *client.Conn, epoch int32, s *Snapshot) (int64, error) {
	req := kmsg.NewPtrFetchSnapshotRequest()
	req.MaxBytes = 1
	topic := kmsg.NewFetchSnapshotRequestTopic()
	topic.Topic = protocol.MetadataTopic
	at := kmsg.NewFetchSnapshotRequestTopicPartition()
	at.CurrentLeaderEpoch, at.SnapshotID.EndOffset, at.SnapshotID.Epoch = epoch, s.EndOffset, s.Epoch
	topic.Partitions = append(topic.Partitions, at)
	req.Topics = append(req.Topics, topic)
	response, err := conn.Request(ctx, req)
	if err != nil {
		return -1, err
	}
	resp := response.(*kmsg.FetchSnapshotResponse)
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return -1, fmt.Errorf("ask for the size of the snapshot: %w", code)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return -1, errors.New("expected one partition in the FetchSnapshot response")
	}
	p := &resp.Topics[0].Partitions[0]
	if code := protocol.Error(p.ErrorCode); code != protocol.None {
		return -1, fmt.Errorf("ask for the size of the snapshot: %w", code)
	}
	return p.Size, nil
}
