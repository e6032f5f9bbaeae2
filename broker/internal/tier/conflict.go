package tier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// A leader can find proof that another copy of the cluster has used the store: a fence of an epoch
// or a metadata offset that the controller has not reached, another writer's claim, or other records
// in one of its own epochs. Its broker then writes nothing to the bucket, and refuses producers of tiered topics.
// That outlasts restarts, which would otherwise raise the leader epochs above the evidence. It ends
// with klamm metadata recover, by which an operator chooses the copy that continues.

// confirmationDelay exceeds the time for which a replaced controller can take itself for the active one.
const confirmationDelay = 10 * time.Second

// conflict is the content of sidefile.RemoteConflict.
type conflict struct {
	store, topic protocol.UUID
	partition    int32
	epoch        protocol.LeaderEpoch
	evidence     string

	// A controller that has just been replaced can still respond, and knows no successor. So a conflict
	// over a fence ends if the metadata reaches that fence's epoch, until a later response has confirmed it.
	// Only then is it saved: after a restart, the successor's epoch would look like a restart's own.
	unconfirmedFence protocol.LeaderEpoch // or 0
	since            time.Time
}

func (c *conflict) Error() string {
	return "a second writer has used this cluster's remote storage, or the cluster runs on an older copy of its disks (" + c.evidence +
		"); stop every other copy of the cluster, then stop this one and run klamm metadata recover --skip-epochs"
}

func (c *conflict) encode() []byte {
	return fmt.Appendf(nil, "%s %s %d %d\n%s\n", c.store, c.topic, c.partition, c.epoch, c.evidence)
}

func parseConflict(data []byte) (*conflict, error) {
	var c conflict
	var store, topic string
	head, evidence, _ := strings.Cut(string(data), "\n")
	_, err := fmt.Sscan(head, &store, &topic, &c.partition, &c.epoch)
	if err == nil {
		c.store, err = protocol.ParseUUID(store)
	}
	if err == nil {
		c.topic, err = protocol.ParseUUID(topic)
	}
	c.evidence = strings.TrimSpace(evidence)
	return &c, err
}

// isSettled reports whether the metadata has been recovered since the conflict, or has another store.
func (c *conflict) isSettled(img *metadata.Image) bool {
	if id, active := img.RemoteStore(); active && id != c.store {
		return true
	}
	epoch, exists := leaderEpochIn(img, c.topic, c.partition)
	if c.unconfirmedFence > 0 && (!exists || epoch >= c.unconfirmedFence) {
		return true
	}
	return exists && epoch >= c.epoch+remote.RecoveredEpochs
}

func leaderEpochIn(img *metadata.Image, topic protocol.UUID, index int32) (_ protocol.LeaderEpoch, exists bool) {
	t, exists := img.TopicByID(topic)
	if !exists {
		return 0, false
	}
	p, exists := img.Partition(protocol.TopicPartition{Topic: t.Name, Partition: index})
	if !exists {
		return 0, false
	}
	return p.LeaderEpoch, true
}

type conflictState struct {
	current atomic.Pointer[conflict]

	saving sync.Mutex // is held while the file is written
	saved  *conflict
}

// conflictErr returns why this broker must not write to the bucket, or nil.
func (s *Service) conflictErr() error {
	if c := s.conflict.current.Load(); c != nil {
		return c
	}
	return nil
}

var _ replica.ProducerGuard = (*Service)(nil)

// RefusesProducers returns the error for an append to a tiered topic, or nil. It takes no lock.
func (s *Service) RefusesProducers() error {
	if c := s.conflict.current.Load(); c != nil {
		return protocol.Errorf(protocol.ErrKafkaStorageError, "%v", c)
	}
	return nil
}

// loadConflict restores the conflict of an earlier run.
func (s *Service) loadConflict() {
	data, err := sidefile.RemoteConflict.Read(s.cfg.FS, s.cfg.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var c *conflict
	if err == nil {
		c, err = parseConflict(data)
	}
	if err != nil {
		s.log.Warn().Err(err).Str("path", filepath.Join(s.cfg.Dir, sidefile.RemoteConflict.Name)).Msg("ignoring an unreadable file")
		return
	}
	s.conflict.current.Store(c)
	s.conflict.saved = c
}

// saveConflict brings the file up to date. Each round repeats it after a failure.
func (s *Service) saveConflict() {
	s.conflict.saving.Lock()
	defer s.conflict.saving.Unlock()
	var err error
	c := s.conflict.current.Load()
	if c != nil && c.unconfirmedFence > 0 {
		c = nil
	}
	switch {
	case c == s.conflict.saved:
	case c == nil:
		err = sidefile.RemoteConflict.RemoveUnsynced(s.cfg.FS, s.cfg.Dir) // the metadata would settle it again
	default:
		err = sidefile.RemoteConflict.Replace(s.cfg.FS, s.cfg.Dir, c.encode())
	}
	if err != nil {
		s.log.Warn().Err(err).Str("path", filepath.Join(s.cfg.Dir, sidefile.RemoteConflict.Name)).Msg("cannot update the file; retrying")
		return
	}
	s.conflict.saved = c
}

// maybeSettleConflict ends a conflict that an image has settled.
func (s *Service) maybeSettleConflict(img *metadata.Image) {
	if c := s.conflict.current.Load(); c != nil && c.isSettled(img) && s.conflict.current.CompareAndSwap(c, nil) {
		s.log.Info().Msg("the metadata has overtaken the other writer; this broker writes to remote storage again")
		s.resume()
	}
}

// provesConflict reports whether only another copy of the cluster explains the error of a current leader.
func provesConflict(err error) bool {
	_, differs := errors.AsType[*remote.Difference](err)
	return differs || errors.Is(err, errMetadataWentBack) || errors.Is(err, remote.ErrFenced) || errors.Is(err, remote.ErrSecondWriter)
}

// maybeConflict stops the broker's writes if a leader's error proves that the cluster has a copy.
func (k task) maybeConflict(ctx context.Context, err error) {
	if !provesConflict(err) || k.s.conflictErr() != nil {
		return
	}
	// An ordinary successor was elected before it wrote its fence, so the controller knows of it.
	if k.s.cfg.CatchUp == nil || k.s.catchUp(ctx) != nil {
		return
	}
	tp := k.t.TopicPartition()
	if epoch, exists := leaderEpochIn(k.s.image.Load(), k.t.TopicID(), tp.Partition); !exists || epoch != k.LeaderEpoch {
		return
	}
	c := &conflict{store: k.t.storeID, topic: k.t.TopicID(), partition: tp.Partition, epoch: k.LeaderEpoch, evidence: fmt.Sprintf("%s: %v", tp, err)}
	c.unconfirmedFence, c.since = k.t.writer.Successor(), time.Now()
	if !k.s.conflict.current.CompareAndSwap(nil, c) {
		return
	}
	k.s.maybeSettleConflict(k.s.image.Load()) // Apply may have run in between
	k.s.saveConflict()
	k.t.event(k.s.log.Error()).Err(c).Msg("stopped writing to remote storage, and refusing producers of tiered topics")
}

// maybeConfirmConflict saves a conflict over a fence once a controller that must be the active one lacks its epoch.
func (s *Service) maybeConfirmConflict(ctx context.Context) {
	c := s.conflict.current.Load()
	if c == nil || c.unconfirmedFence == 0 || time.Since(c.since) <= confirmationDelay {
		return
	}
	if s.catchUp(ctx) != nil || c.isSettled(s.image.Load()) {
		return
	}
	confirmed := *c
	confirmed.unconfirmedFence = 0
	if s.conflict.current.CompareAndSwap(c, &confirmed) {
		s.saveConflict()
	}
}

var errMetadataWentBack = errors.New("the manifest is newer than the metadata")

func (s *Service) metadataPosition() (int64, protocol.ControllerEpoch) {
	img := s.image.Load()
	return img.Offset(), img.Epoch()
}

// checkMetadataPosition fails if the manifest's writer had metadata that the controller lacks. That shows
// a snapshot of a running cluster, whose first election passes the epochs in the bucket.
func (k task) checkMetadataPosition(ctx context.Context) error {
	m := k.t.writer.Manifest
	if m == nil || k.LeaderEpoch >= m.ID.Epoch+remote.RecoveredEpochs || k.s.cfg.CatchUp == nil || k.s.checkHasMetadataOf(m) == nil {
		return nil
	}
	if err := k.s.catchUp(ctx); err != nil {
		return err
	}
	return k.s.checkHasMetadataOf(m)
}

// checkHasMetadataOf fails if this broker has not applied the last record that a manifest's writer had.
func (s *Service) checkHasMetadataOf(m *remote.Manifest) error {
	if applied := s.image.Load().Offset(); m.MetadataOffset > applied {
		return fmt.Errorf("%w: it was written at metadata offset %d, and the controller is at %d", errMetadataWentBack, m.MetadataOffset, applied)
	}
	if s.HasLaterEpochAt(m.MetadataOffset, m.MetadataEpoch) {
		return fmt.Errorf("%w: it was written at metadata offset %d in controller epoch %d, and this cluster has a later epoch there",
			errMetadataWentBack, m.MetadataOffset, m.MetadataEpoch)
	}
	return nil
}

// HasLaterEpochAt reports whether the metadata log contradicts a writer that had a controller epoch at
// an applied offset. The elections at a copy's start can pass that offset, but they follow that of a controller.
func (s *Service) HasLaterEpochAt(offset int64, epoch protocol.ControllerEpoch) bool {
	return epoch > 0 && s.cfg.MetadataEpochAt != nil && s.cfg.MetadataEpochAt(offset) > epoch
}

func (s *Service) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return s.cfg.CatchUp(ctx)
}

// compareHistory checks once that the manifest has the leader's own records where their epochs match.
// Histories that have parted stay apart, so the last common offset shows that.
func (k task) compareHistory(ctx context.Context) error {
	m, r := k.t.writer.Manifest, remote.ReplicaOf(k.Log)
	if m == nil {
		return nil
	}
	end := m.Match(r)
	last := m.Between(end-1, end)
	if end <= max(r.LocalStart, m.LogStartOffset, k.t.comparedTo) || len(last) == 0 || k.t.writer.HasUploaded(last[0]) {
		return nil
	}
	err := k.t.folder.Compare(ctx, last[0], k.Log, end-1, end)
	if _, differs := errors.AsType[*remote.Difference](err); differs {
		for _, s := range m.Between(r.LocalStart, end) {
			if earlier := k.t.folder.Compare(ctx, s, k.Log, r.LocalStart, end); earlier != nil && !remote.IsFault(earlier) {
				return k.maybeOverrule(ctx, earlier)
			}
		}
		return k.maybeOverrule(ctx, err)
	}
	if err != nil && !remote.IsFault(err) {
		return err
	}
	k.t.comparedTo = end
	return nil
}

// maybeOverrule takes another writer's records out of the manifest, if an error reports them and an
// operator has since chosen this copy of the cluster. It always fails, so that the task starts again.
func (k task) maybeOverrule(ctx context.Context, err error) error {
	d, differs := errors.AsType[*remote.Difference](err)
	if !differs || k.LeaderEpoch < d.Segment.Log.Epoch+remote.RecoveredEpochs {
		return err
	}
	if !k.t.writer.Settled() {
		err = k.takeOver(ctx) // that can find a newer manifest
	} else if k.unchanged() {
		err = k.cut(ctx, k.t.writer.Manifest, remote.ReplicaOf(k.Log), d.Offset)
	} else {
		err = nil
	}
	if err != nil {
		return err
	}
	return errHistoryChanged
}
