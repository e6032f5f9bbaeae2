package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

const (
	// rebalanceTimeout is the default max.poll.interval.ms of Java's consumer.
	rebalanceTimeout = 5 * time.Minute
	// leaveEpoch is the member epoch of a heartbeat that leaves the group.
	leaveEpoch = -1
	// setupConcurrency is how many members connect or leave at a time.
	setupConcurrency = 32
)

// member is a member of a consumer group (KIP-848) or a share group (KIP-932) that
// subscribes to one topic.
type member struct {
	clusterClient
	topicID  [16]byte
	memberID string
	share    bool

	epoch          int32
	assigned       []int32   // sorted
	unacknowledged bool      // the next heartbeat reports assigned
	due            time.Time // of the next heartbeat
}

// connectMembers returns members that are connected to their coordinators but have
// not joined. group names the group of each.
func connectMembers(tg *target, t *topic, n int, timeout time.Duration, group func(i int) string) ([]*member, error) {
	members := make([]*member, n)
	for i := range members {
		members[i] = &member{clusterClient: javaClient(tg, t, timeout), topicID: t.id, memberID: rand.Text()}
		members[i].id, members[i].turn = group(i), i
	}
	err := eachMember(members, setupConcurrency, (*member).connect)
	if err != nil {
		for _, m := range members {
			m.close()
		}
	}
	return members, err
}

// eachMember calls do for all members, for at most limit at a time.
func eachMember(members []*member, limit int, do func(*member) error) error {
	g := new(errgroup.Group)
	g.SetLimit(limit)
	for _, m := range members {
		g.Go(func() error { return do(m) })
	}
	return g.Wait()
}

// connect waits until the coordinator has loaded its groups, and keeps only that connection.
func (m *member) connect() error {
	_, err := m.committed()
	for addr := range m.conns {
		if addr != m.coordinator {
			m.drop(addr)
		}
	}
	return err
}

// committed returns the group's offsets by partition.
func (m *member) committed() (map[int32]int64, error) {
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = m.id
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = append(req.Groups, group)
	offsets := map[int32]int64{}
	return offsets, m.retry("OffsetFetch", func() error {
		r, err := m.callCoordinator(req)
		if err != nil {
			return err
		}
		for _, g := range r.(*kmsg.OffsetFetchResponse).Groups {
			err = kerr.ErrorForCode(g.ErrorCode)
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					offsets[p.Partition] = p.Offset
				}
			}
		}
		return err
	})
}

// heartbeat joins the group or stays in it, and adopts the assignment of the response.
func (m *member) heartbeat() error {
	if m.share {
		return m.retry("ShareGroupHeartbeat", m.shareHeartbeat)
	}
	return m.retry("ConsumerGroupHeartbeat", m.consumerHeartbeat)
}

func (m *member) consumerHeartbeat() error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = m.id, m.memberID, m.epoch
	if m.epoch == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(rebalanceTimeout.Milliseconds()), []string{m.topic}
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	} else if m.unacknowledged {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: m.topicID, Partitions: m.assigned}}
	}
	r, err := m.callCoordinator(req)
	if err != nil {
		return err
	}
	resp := r.(*kmsg.ConsumerGroupHeartbeatResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	m.accept(resp.MemberEpoch, resp.HeartbeatIntervalMillis)
	if resp.Assignment != nil {
		var partitions []int32
		for _, t := range resp.Assignment.Topics {
			partitions = append(partitions, t.Partitions...)
		}
		m.assign(partitions)
	}
	return nil
}

func (m *member) shareHeartbeat() error {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.MemberEpoch = m.id, m.memberID, m.epoch
	if m.epoch == 0 {
		req.SubscribedTopicNames = []string{m.topic}
	}
	r, err := m.callCoordinator(req)
	if err != nil {
		return err
	}
	resp := r.(*kmsg.ShareGroupHeartbeatResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	m.accept(resp.MemberEpoch, resp.HeartbeatIntervalMillis)
	if resp.Assignment != nil {
		var partitions []int32
		for _, t := range resp.Assignment.TopicPartitions {
			partitions = append(partitions, t.Partitions...)
		}
		m.assign(partitions)
	}
	return nil
}

func (m *member) accept(epoch, intervalMs int32) {
	m.epoch, m.unacknowledged = epoch, false
	m.due = time.Now().Add(time.Duration(intervalMs) * time.Millisecond)
}

// assign makes the next heartbeat due at once if the assignment has changed.
func (m *member) assign(partitions []int32) {
	slices.Sort(partitions)
	if !slices.Equal(partitions, m.assigned) {
		m.assigned, m.unacknowledged, m.due = partitions, true, time.Now()
	}
}

// joinAlone returns when the only member of a group has acknowledged all partitions.
func (m *member) joinAlone(partitions int) error {
	for end := time.Now().Add(m.patience); len(m.assigned) < partitions || m.unacknowledged; {
		if time.Now().After(end) {
			return fmt.Errorf("the member of %s has %d of %d partitions after %v", m.id, len(m.assigned), partitions, m.patience)
		}
		time.Sleep(time.Until(m.due))
		if err := m.heartbeat(); err != nil {
			return err
		}
	}
	m.retries = 0
	return nil
}

// stay sends heartbeats until ctx ends, and calls seen after each.
func (m *member) stay(ctx context.Context, seen func(*member) error) error {
	for ctx.Err() == nil {
		if err := m.heartbeat(); err != nil {
			return err
		}
		if err := seen(m); err != nil {
			return err
		}
		select {
		case <-time.After(time.Until(m.due)):
		case <-ctx.Done():
		}
	}
	return nil
}

// dissolve makes the members leave, deletes their groups and closes their connections.
func dissolve(members []*member) error {
	groups := map[string]bool{}
	var deleters []*member
	for _, m := range members {
		defer m.close()
		if m.epoch != 0 && !groups[m.id] {
			groups[m.id], deleters = true, append(deleters, m)
		}
	}
	err := eachMember(members, setupConcurrency, func(m *member) error {
		if m.epoch == 0 {
			return nil
		}
		m.epoch, m.unacknowledged = leaveEpoch, false
		return m.heartbeat()
	})
	return errors.Join(err, eachMember(deleters, setupConcurrency, (*member).deleteGroup))
}

func (m *member) deleteGroup() error {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = []string{m.id}
	return m.retry("DeleteGroups", func() error {
		r, err := m.callCoordinator(req)
		if err != nil {
			return err
		}
		for _, g := range r.(*kmsg.DeleteGroupsResponse).Groups {
			err = kerr.ErrorForCode(g.ErrorCode)
		}
		return err
	})
}
