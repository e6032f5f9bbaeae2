package replica

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// Controller sends requests to the active controller. *controllerclient.Client implements it. Do
// retries until it gets a response or ctx ends.
type Controller interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}

// proposer sends the ISR changes of this broker's leaders to the controller (KIP-497). One request
// is in flight at a time, and the next one carries all changes that were queued meanwhile.
type proposer struct {
	cfg ISRConfig
	log zerolog.Logger
	// wake has size 1, and holds a token while pending is not empty.
	wake chan struct{}
	// clock detects pauses of this process. discounted is how much of them discountPauses has
	// handled.
	clock      wait.Clock
	discounted time.Duration

	mu      sync.Mutex // a leaf
	pending map[*Partition]struct{}
}

// ISRConfig configures ISR changes.
type ISRConfig struct {
	// Controller accepts or rejects the changes. If it is nil, no ISR changes.
	Controller Controller
	// Epoch returns this broker's epoch.
	Epoch func() protocol.BrokerEpoch
	// IsEvicted, if set, reports whether the controller keeps a broker out of an ISR with this many members,
	// if that ISR has its minimum. It must take no lock.
	IsEvicted func(id protocol.NodeID, inSync int) bool
	// MaxLag is replica.lag.time.max.ms: a follower that has not been caught up
	// for so long leaves the ISR.
	MaxLag time.Duration
}

const (
	// proposalTimeout limits one AlterPartition request. After a timeout the outcome is unknown,
	// and the proposal is sent again.
	proposalTimeout = 10 * time.Second
	// proposalRetry is the backoff after a failed proposal.
	proposalRetry = 50 * time.Millisecond
	// maxProposals limits the partitions in one request.
	maxProposals = 5000
)

func newProposer(cfg ISRConfig, log zerolog.Logger) *proposer {
	return &proposer{cfg: cfg, log: log, wake: make(chan struct{}, 1), pending: make(map[*Partition]struct{})}
}

// add schedules an ISR check for a partition. The caller may hold Partition.mu.
func (p *proposer) add(partition *Partition) {
	if p.cfg.Controller == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending[partition] = struct{}{}
	wait.Signal(p.wake)
}

// take removes the partitions for one request, and signals wake if more remain.
func (p *proposer) take() []*Partition {
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []*Partition
	for partition := range p.pending {
		if len(out) == maxProposals {
			wait.Signal(p.wake)
			break
		}
		out = append(out, partition)
		delete(p.pending, partition)
	}
	return out
}

// Run detects lagging followers, sends ISR proposals to the controller and retries offline
// replicas, until ctx ends.
func (m *Manager) Run(ctx context.Context) error {
	m.letJobsOutlastApply(true)
	defer m.letJobsOutlastApply(false)
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { m.runMaintenance(ctx) })
	background.Go(func() { m.runDepartures(ctx) })
	if m.proposer.cfg.Controller == nil {
		<-ctx.Done()
		return nil
	}
	background.Go(func() { m.proposer.clock.Run(ctx) })
	background.Go(func() { m.runEpochReports(ctx) })
	lagging := time.NewTicker(max(m.proposer.cfg.MaxLag/2, time.Millisecond))
	defer lagging.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-lagging.C:
			m.addLagging(now)
		case <-m.proposer.wake:
			select {
			case now := <-lagging.C:
				m.addLagging(now) // include them in the same request
			default:
			}
			if retry := m.propose(ctx); len(retry) > 0 {
				// Retry these first, because later changes depend on their outcome.
				if !wait.Sleep(ctx, proposalRetry) {
					return nil
				}
				for _, p := range retry {
					m.proposer.add(p)
				}
			}
		}
	}
}

// discountPauses keeps pauses of this process from counting as its followers' lag. Read the current
// time before calling it.
func (m *Manager) discountPauses() {
	pause := m.proposer.clock.Paused() - m.proposer.discounted
	if pause == 0 {
		return
	}
	m.proposer.discounted += pause
	now := time.Now()
	for p := range m.Partitions() {
		p.discountPause(pause, now)
	}
}

func (p *Partition) discountPause(pause time.Duration, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.leading.followers {
		if f := &p.leading.followers[i]; !f.caughtUp.IsZero() {
			f.caughtUp = f.caughtUp.Add(min(pause, now.Sub(f.caughtUp)))
		}
	}
}

// addLagging schedules an ISR check for each partition with a lagging member.
func (m *Manager) addLagging(now time.Time) {
	m.discountPauses()
	for p := range m.Partitions() {
		if p.lags(now, m.proposer.cfg.MaxLag) {
			m.proposer.add(p)
		}
	}
}

// proposal is one partition's ISR change.
type proposal struct {
	partition      *Partition
	isr, before    []protocol.NodeID
	epochs         []protocol.BrokerEpoch // of the members
	leaderEpoch    protocol.LeaderEpoch
	partitionEpoch protocol.PartitionEpoch
	loss           protocol.Loss // of the joining members
}

// propose sends the pending ISR changes to the controller, and returns the partitions to retry.
func (m *Manager) propose(ctx context.Context) (retry []*Partition) {
	img := m.image.Load()
	brokerEpoch := func(id protocol.NodeID) (protocol.BrokerEpoch, bool) { return activeEpoch(img, id) }
	now := time.Now()
	m.discountPauses()
	var proposals []proposal
	for _, p := range m.proposer.take() {
		if want, ok := p.nextProposal(now, m.proposer.cfg.MaxLag, brokerEpoch); ok {
			proposals = append(proposals, want)
		}
	}
	if len(proposals) == 0 {
		return nil
	}
	req := alterPartition(m.cfg.Node, m.proposer.cfg.Epoch(), proposals)
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	result, err := m.proposer.cfg.Controller.Do(ctx, req)
	resp, ok := result.(*kmsg.AlterPartitionResponse)
	if err != nil || !ok || resp.ErrorCode != 0 {
		if err == nil && ok {
			err = protocol.Error(resp.ErrorCode)
		}
		failure.Warn(ctx, m.log).Err(err).Int("partitions", len(proposals)).Msg("AlterPartition request failed")
		for _, want := range proposals {
			retry = append(retry, want.partition)
			m.isrs.failed.Add(1)
		}
		return retry
	}
	results := make(map[partitionKey]*kmsg.AlterPartitionResponseTopicPartition)
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			results[partitionKey{t.TopidID, t.Partitions[j].Partition}] = &t.Partitions[j]
		}
	}
	var summary proposalSummary
	for _, want := range proposals {
		p := want.partition
		result, ok := results[p.key()]
		if !ok {
			retry = append(retry, p)
			continue
		}
		code := protocol.Error(result.ErrorCode)
		m.isrs.record(want, code)
		if p.handleProposalResponse(want, code, protocol.PartitionEpoch(result.PartitionEpoch)) {
			retry = append(retry, p)
		}
		summary.add(want, code)
		m.log.Debug().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).
			Ints32("isr", protocol.Int32s(want.isr)).Str("answer", code.Error()).Msg("requested ISR change")
	}
	summary.write(m.log)
	return retry
}

// proposalSummary condenses one request into one log line. A broker that starts or stops causes a
// proposal for each of its partitions.
type proposalSummary struct {
	first                        []string
	responses, shrinks, rejected int
}

// maxNamed is how many partitions the line names.
const maxNamed = 3

func (a *proposalSummary) add(want proposal, code protocol.Error) {
	a.responses++
	if len(a.first) < maxNamed {
		a.first = append(a.first, fmt.Sprintf("%s %v: %s", want.partition.tp, want.isr, code.Error()))
	}
	if len(want.isr) < len(want.before) {
		a.shrinks++
	}
	if code != protocol.None {
		a.rejected++
	}
}

func (a *proposalSummary) write(log zerolog.Logger) {
	if a.responses > 0 {
		log.Info().Int("partitions", a.responses).Int("smaller", a.shrinks).Int("not_taken", a.rejected).
			Strs("first", a.first).Msg("requested ISR changes")
	}
}

// alterPartition builds the request. Each member carries its broker epoch, so that a later
// incarnation cannot join with the position of an earlier one (KIP-903).
func alterPartition(node protocol.NodeID, epoch protocol.BrokerEpoch, proposals []proposal) *kmsg.AlterPartitionRequest {
	req := kmsg.NewPtrAlterPartitionRequest()
	req.BrokerID, req.BrokerEpoch = int32(node), int64(epoch)
	slices.SortFunc(proposals, func(a, b proposal) int {
		return cmp.Or(bytes.Compare(a.partition.topicID[:], b.partition.topicID[:]),
			cmp.Compare(a.partition.tp.Partition, b.partition.tp.Partition))
	})
	for _, want := range proposals {
		p := kmsg.NewAlterPartitionRequestTopicPartition()
		p.Partition, p.LeaderEpoch, p.PartitionEpoch = want.partition.tp.Partition, int32(want.leaderEpoch), int32(want.partitionEpoch)
		for i, id := range want.isr {
			member := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
			member.BrokerID, member.BrokerEpoch = int32(id), int64(want.epochs[i])
			p.NewEpochISR = append(p.NewEpochISR, member)
		}
		p.NewISR = protocol.Int32s(want.isr)
		want.loss.Tag(&p.UnknownTags)
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != want.partition.topicID {
			t := kmsg.NewAlterPartitionRequestTopic()
			t.TopicID = want.partition.topicID
			req.Topics = append(req.Topics, t)
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// lags reports whether an ISR member has not been caught up for longer than maxLag.
func (p *Partition) lags(now time.Time, maxLag time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleLeader || p.isr.proposed != nil {
		return false
	}
	in := isrInput{leo: p.log.LEO(), now: now, maxLag: maxLag}
	return slices.ContainsFunc(p.leading.followers, func(f follower) bool {
		return slices.Contains(p.isr.committed, f.id) && in.lags(f)
	})
}

// nextProposal returns the leader's ISR proposal, if any, and adds its members to the maximal ISR.
// It repeats a proposal that is still unconfirmed.
func (p *Partition) nextProposal(
	now time.Time, maxLag time.Duration, brokerEpoch func(protocol.NodeID) (protocol.BrokerEpoch, bool),
) (proposal, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleLeader {
		return proposal{}, false
	}
	if p.isr.proposed == nil {
		isr := nextISR(isrInput{
			local: p.local, committed: p.isr.committed, followers: p.leading.followers,
			highWatermark: p.highWatermark, epochStart: p.leading.epochStart, leo: p.log.LEO(),
			now: now, maxLag: maxLag, brokerEpoch: brokerEpoch,
		})
		if slices.Equal(isr, p.isr.committed) {
			return proposal{}, false
		}
		p.assertProposalLocked(isr)
		p.isr.proposed, p.isr.epochs = isr, make([]protocol.BrokerEpoch, len(isr))
		for i, id := range isr {
			p.isr.epochs[i] = -1
			if epoch, ok := brokerEpoch(id); ok {
				p.isr.epochs[i] = epoch
			}
		}
	}
	return proposal{
		partition: p, isr: p.isr.proposed, before: p.isr.committed, epochs: p.isr.epochs,
		leaderEpoch: p.state.LeaderEpoch, partitionEpoch: p.state.PartitionEpoch, loss: p.lossLocked(p.isr.proposed),
	}, true
}

// handleProposalResponse applies the controller's response, and reports whether to retry. An
// accepted ISR takes effect when an image shows it.
func (p *Partition) handleProposalResponse(want proposal, code protocol.Error, partitionEpoch protocol.PartitionEpoch) (again bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleLeader || p.state.LeaderEpoch != want.leaderEpoch || p.state.PartitionEpoch != want.partitionEpoch {
		return false // a newer image has been applied
	}
	switch code {
	case protocol.None:
		if partitionEpoch <= p.state.PartitionEpoch { // nothing has changed, so no image will follow
			p.isr.proposed = nil
			p.wakeDeletionsLocked()
		}
		return false
	case protocol.ErrIneligibleReplica, protocol.ErrInvalidRequest:
		// The controller has definitely rejected the proposal, so it leaves the maximal ISR. As in
		// Kafka, the controller could still accept a copy that timed out earlier and arrives after
		// this one.
		p.isr.proposed = nil
		for i := range p.leading.followers {
			p.leading.followers[i].endCandidacy()
		}
		p.wakeDeletionsLocked()
		p.advanceLocked()
		return false // the follower's next fetch triggers another check
	case protocol.ErrFencedLeaderEpoch, protocol.ErrInvalidUpdateVersion, protocol.ErrNewLeaderElected,
		protocol.ErrUnknownTopicID, protocol.ErrUnknownTopicOrPartition:
		// Wait for the next image. A controller that does not know the topic may be behind one that
		// has accepted the proposal.
		return false
	}
	return true
}
