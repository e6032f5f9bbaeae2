package main

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// The session epochs of a full fetch (KIP-227).
const newSession, noSession = 0, -1

func (m *manyCores) fullSessionCache(build *target) ([]metric, error) {
	const slots = 10_000
	settings := []string{fmt.Sprint("max.incremental.fetch.session.cache.slots=", slots)}
	tg, t, err := m.startWithTopic(build, setup{nodes: 1, settings: settings}, 1)
	if err != nil {
		return nil, err
	}
	if _, err := fetchCPU(tg, t, slots, newSession, true); err != nil {
		return nil, err
	}
	without, err := medianFetchCPU(tg, t, noSession)
	if err != nil {
		return nil, err
	}
	refused, err := medianFetchCPU(tg, t, newSession)
	return ratioOf("server CPU µs each", "no session", refused, without), err
}

// medianFetchCPU repeats fetchCPU for a second, because one series of cheap fetches is too short to measure.
func medianFetchCPU(tg *target, t *topic, sessionEpoch int32) (float64, error) {
	var costs []float64
	for end := time.Now().Add(time.Second); time.Now().Before(end); {
		cost, err := fetchCPU(tg, t, 5000, sessionEpoch, false)
		if err != nil {
			return 0, err
		}
		costs = append(costs, cost)
	}
	return median(costs), nil
}

// fetchCPU sends full fetches for an empty partition, and returns the microseconds of CPU time for each.
func fetchCPU(tg *target, t *topic, count int, sessionEpoch int32, wantSession bool) (float64, error) {
	const connections = 25
	var clients errgroup.Group
	meter := startMeter(tg.pids)
	for range connections {
		clients.Go(func() error { return fetchInFull(t, count/connections, sessionEpoch, wantSession) })
	}
	err := clients.Wait()
	u, meterErr := meter.stop()
	return float64(u.server) / float64(time.Microsecond) / float64(count), errors.Join(err, meterErr)
}

// fetchInFull sends all its fetches at once, so that the node's wake-ups do not hide their cost.
// It fails if a response has a session that is not wanted, or lacks one that is.
func fetchInFull(t *topic, count int, sessionEpoch int32, wantSession bool) error {
	c, err := dial(t.leaders[0], suiteTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch = -1, sessionEpoch
	partitions := []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.name, TopicID: t.id, Partitions: partitions}}
	if err := c.pickVersion(req); err != nil {
		return err
	}
	if _, err := c.Write(bytes.Repeat(formatter.AppendRequest(nil, req, c.corr), count)); err != nil {
		return err
	}
	for range count {
		r, err := c.receive(req)
		if err != nil {
			return err
		}
		resp := r.(*kmsg.FetchResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return err
		}
		if (resp.SessionID != 0) != wantSession {
			return fmt.Errorf("a fetch with session epoch %d got the unexpected session ID %d", sessionEpoch, resp.SessionID)
		}
	}
	return nil
}
