package mirror

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/detach"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
)

// Config configures a Service.
type Config struct {
	Node     protocol.NodeID
	Replicas *replica.Manager
	// Open reads the settings of a mirror's source. It is called for each connection, so they may change.
	Open       func(mirror string) (Access, error)
	Controller peer.Controller
	Dial       peer.Dial
	// Now is the wall clock.
	Now func() time.Time

	// SyncInterval is klamm.mirror.sync.interval.ms, and BytesPerSecond is klamm.mirror.max.bytes.per.second.
	SyncInterval   time.Duration
	BytesPerSecond int64
	// MemoryBytes is shared by the responses of all fetchers.
	MemoryBytes int64
}

// closeRetry follows a failed attempt to abort the transactions of a closing topic.
const closeRetry = 200 * time.Millisecond

// Service runs the mirrors of a broker.
type Service struct {
	cfg      Config
	log      zerolog.Logger
	image    atomic.Pointer[metadata.Image]
	changed  chan struct{} // size 1
	limit    *quota.Rate
	fetchers atomic.Int64 // of all mirrors

	mu      sync.Mutex
	mirrors map[string]*mirror
}

// mirror is the work for one definition.
type mirror struct {
	*Service
	name, clusterID string
	log             zerolog.Logger
	cancel          context.CancelFunc
	router          *router
	syncer          *syncer
	rate            *quota.Rate // only measures
	copiedBytes     atomic.Int64
	// lastMark is guarded by router.mu.
	lastMark startsMark
}

// New returns a service that does nothing until it runs.
func New(cfg Config, log zerolog.Logger) *Service {
	s := &Service{
		cfg: cfg, log: log.With().Str("component", "mirror").Logger(),
		changed: make(chan struct{}, 1), limit: newRate(), mirrors: make(map[string]*mirror),
	}
	s.limit.Set(cfg.BytesPerSecond)
	return s
}

func newRate() *quota.Rate { return quota.NewRate(5, time.Second) }

// Apply takes a metadata change, after the replicas have.
func (s *Service) Apply(delta *metadata.Delta, img *metadata.Image) {
	changed := s.image.Swap(img) == nil
	for range delta.ChangedConfigs() {
		changed = true
		break
	}
	for range delta.ChangedTopics() {
		changed = changed || mirrorstate.IsActive(img)
		break
	}
	if changed {
		wait.Signal(s.changed)
	}
}

// Run works until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for wait.Receive(ctx, s.changed) {
		img := s.image.Load()
		s.updateMirrors(ctx, &tasks, img)
		if !s.abortTransactions(img) && wait.Sleep(ctx, closeRetry) {
			wait.Signal(s.changed)
		}
	}
	return nil
}

// updateMirrors starts and ends the mirrors, and gives each its partitions.
func (s *Service) updateMirrors(ctx context.Context, tasks *sync.WaitGroup, img *metadata.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, m := range s.mirrors {
		if d, _ := mirrorstate.Find(img, name); d.ClusterID != m.clusterID {
			m.cancel()
			delete(s.mirrors, name)
		}
	}
	for _, d := range mirrorstate.All(img) {
		m := s.mirrors[d.Name]
		if m == nil {
			m = &mirror{Service: s, name: d.Name, clusterID: d.ClusterID, log: s.log.With().Str("mirror", d.Name).Logger(), rate: newRate()}
			m.router, m.syncer = newRouter(m), newSyncer(m)
			var ownCtx context.Context
			ownCtx, m.cancel = context.WithCancel(ctx)
			tasks.Go(func() { m.router.run(ownCtx) })
			tasks.Go(func() { m.syncer.run(ownCtx) })
			s.mirrors[d.Name] = m
		}
		m.router.update(img, d)
	}
}

// led returns the replicas of a topic that the metadata has this broker lead.
func (s *Service) led(t *metadata.Topic) (all []leadership) {
	for p := range t.Partitions() {
		if p.Leader != s.cfg.Node {
			continue
		}
		if local, ok := s.cfg.Replicas.Partition(t.ID, p.ID); ok {
			all = append(all, leadership{local, p.LeaderEpoch})
		}
	}
	return all
}

// leadership is a replica in one leader epoch.
type leadership struct {
	replica *replica.Partition
	epoch   protocol.LeaderEpoch
}

// state returns the replica's state, unless it cannot append in that epoch.
func (l leadership) state() (replica.TierState, bool) {
	st := l.replica.TierState()
	return st, st.Log != nil && st.Leads && st.LeaderEpoch == l.epoch && !st.AwaitsManifest
}

// abortTransactions ends what the source has left open in closing topics, and reports whether that is done.
func (s *Service) abortTransactions(img *metadata.Image) (done bool) {
	done = true
	for t, state := range mirrorstate.Topics(img) {
		if state.State != mirrorstate.Closing {
			continue
		}
		for _, l := range s.led(t) {
			err := s.abortOpen(l)
			if err != nil && !errors.Is(err, protocol.ErrNotLeaderForPartition) { // The next leader aborts it.
				s.log.Warn().Err(err).Str("topic", t.Name).Int32("partition", l.replica.TopicPartition().Partition).Msg("cannot abort a mirrored transaction; retrying")
			}
			done = done && err == nil
		}
	}
	return done
}

func (s *Service) abortOpen(l leadership) error {
	st, ok := l.state()
	if !ok {
		return protocol.ErrNotLeaderForPartition
	}
	for _, txn := range st.Log.OpenTransactions() {
		if !detach.IsDetached(txn.ProducerID) {
			continue // the topic has been promoted meanwhile, and this is a client's
		}
		marker, err := txnmarker.Marker{
			ProducerID: txn.ProducerID, ProducerEpoch: txn.ProducerEpoch, CoordinatorEpoch: max(txn.CoordinatorEpoch, 0),
		}.Batch(s.cfg.Now(), st.Config.AppendTime)
		if err == nil {
			err = l.replica.RestoreMarker(l.epoch, txn, marker)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// change sends changes of topics to the controller.
func (m *mirror) change(ctx context.Context, topics ...mirrorstate.TopicChange) error {
	return m.send(ctx, mirrorstate.Change{TopicChanges: topics})
}

func (m *mirror) send(ctx context.Context, change mirrorstate.Change) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	change.Mirror = m.name
	return change.Send(ctx, m.cfg.Controller.Do)
}
