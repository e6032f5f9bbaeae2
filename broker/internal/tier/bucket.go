package tier

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
)

// An empty listing is no proof that nothing was uploaded, because the URL may be wrong. So one
// broker creates a marker in a new store, and no task runs on a broker that does not find it. The
// controller records that the marker exists. No task runs before that, and afterwards no broker
// creates the marker, even if it has lost its disks.

// bucketState is the result of the last check.
type bucketState struct {
	wake chan struct{} // size 1; a failed request asks for a check

	mu      sync.Mutex
	checked protocol.UUID // the store whose marker was found last
	failure Failure
}

var (
	errNoStore    = errors.New("the metadata has no store ID")
	errUnchecked  = errors.New("the bucket has not responded yet")
	errUnrecorded = errors.New("the controller has not recorded the bucket's identity object yet")
	errNoMarker   = errors.New("the bucket lacks this cluster's identity object")
)

const (
	// markerGrace is how long another broker may take to create the marker before that is logged.
	markerGrace = 5 * time.Second
	// markerInterval is the longest time between two checks. An empty store fails no request.
	markerInterval = 5 * time.Minute
)

// bucketErr returns why the bucket cannot be used, or nil.
func (s *Service) bucketErr() error {
	img := s.image.Load()
	id, active := img.RemoteStore()
	s.bucket.mu.Lock()
	defer s.bucket.mu.Unlock()
	switch {
	case s.bucket.failure.Err != nil:
		return s.bucket.failure.Err
	case !active:
		return errNoStore
	case s.bucket.checked != id:
		return errUnchecked
	case !img.RemoteStoreMarked():
		return errUnrecorded
	}
	return nil
}

// IsBucketStarting reports whether an error of Bucket is an ordinary step of a broker's or a bucket's start.
func IsBucketStarting(err error) bool {
	return errors.Is(err, errNoStore) || errors.Is(err, errUnchecked) || errors.Is(err, errUnrecorded)
}

// isBucketStarting also counts a marker that another broker may still be creating.
func (s *Service) isBucketStarting() bool {
	err := s.bucketErr()
	s.bucket.mu.Lock()
	defer s.bucket.mu.Unlock()
	return IsBucketStarting(err) || (errors.Is(err, errNoMarker) && time.Since(s.bucket.failure.Since) <= markerGrace)
}

// CheckStore asks the bucket for the marker now. If that is missing, Bucket fails from then on, until
// the marker is back.
func (s *Service) CheckStore(ctx context.Context) error {
	cluster, err := s.Bucket()
	if err != nil {
		return err
	}
	found, err := s.store.List(ctx, objectstore.Query{Prefix: cluster.MarkerKey(), Limit: 1})
	if err != nil || len(found) > 0 {
		return err
	}
	err = noMarker(cluster)
	s.bucket.mu.Lock()
	s.bucket.failure.Set(err)
	s.bucket.mu.Unlock()
	wait.Signal(s.bucket.wake)
	return err
}

func noMarker(cluster remote.Cluster) error {
	return fmt.Errorf("%w %s; all brokers need the same klamm.remote.url. If that is right, and the bucket has lost the object, create it empty", errNoMarker, cluster.MarkerKey())
}

// watchBucket checks the bucket at the start, after a failed request and from time to time, until it works.
func (s *Service) watchBucket(ctx context.Context) {
	var logged time.Time
	for {
		cluster, active := s.cluster()
		wasUsable, err := s.bucketErr() == nil, s.checkBucket(ctx, cluster, active)
		if ctx.Err() != nil {
			return
		}
		if err == nil && active && s.bucket.checked != cluster.ID {
			s.cfg.FoundMarker(cluster.ID)
		}
		s.bucket.mu.Lock()
		s.bucket.failure.Set(err)
		if err == nil {
			s.bucket.checked = cluster.ID
		}
		failingFor := time.Since(s.bucket.failure.Since)
		s.bucket.mu.Unlock()
		if err != nil {
			if time.Since(logged) > time.Minute && (failingFor > markerGrace || !errors.Is(err, errNoMarker)) {
				logged = time.Now()
				s.log.Error().Err(err).Msg("remote storage is unavailable; records stay on the local disks")
			}
			wait.Sleep(ctx, min(tick/20+failingFor/2, 2*tick))
			continue
		}
		if !logged.IsZero() {
			logged = time.Time{}
			s.log.Info().Msg("remote storage is available again")
		}
		if active && !wasUsable {
			s.resume()
		} else if active {
			wait.Sleep(ctx, tick) // some requests may keep failing
		}
		var due <-chan time.Time
		if active {
			due = time.After(markerInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.bucket.wake:
		case <-due:
		}
	}
}

func (s *Service) checkBucket(ctx context.Context, cluster remote.Cluster, active bool) error {
	key := cluster.MarkerKey()
	found, err := s.store.probe(ctx, objectstore.Query{Prefix: key, Limit: 1})
	if err != nil {
		return err
	}
	if !active {
		return s.checkWritable(ctx)
	}
	if len(found) > 0 {
		return s.checkReadable(ctx, cluster)
	}
	if s.Sweeper() == s.cfg.Node && s.isNew(cluster.ID) {
		if err := s.store.Put(ctx, key, objectstore.Bytes(nil)); err != nil {
			return err
		}
		return s.checkReadable(ctx, cluster)
	}
	return noMarker(cluster)
}

// checkWritable shows a missing permission before the first tiered topic finalizes the feature.
func (s *Service) checkWritable(ctx context.Context) error {
	store, canRefuse := s.cfg.Store.(objectstore.WriteChecker)
	if !canRefuse {
		return nil
	}
	err := store.CheckWrite(ctx)
	s.store.count(ctx, Put, err)
	return err
}

// checkReadable downloads the marker before the first use of a store. A leader needs no other GET
// to upload and offload, so it would not notice that it lacks the permission.
func (s *Service) checkReadable(ctx context.Context, cluster remote.Cluster) error {
	if s.bucket.checked == cluster.ID { // only this goroutine writes it
		return nil
	}
	body, err := s.store.Get(ctx, cluster.MarkerKey(), 0, objectstore.ToEnd)
	if err != nil {
		return err
	}
	return body.Close()
}

// isNew reports whether a store is the current one, and no broker is known to have found its marker.
func (s *Service) isNew(store protocol.UUID) bool {
	img := s.image.Load()
	id, _ := img.RemoteStore()
	return id == store && !img.RemoteStoreMarked()
}

// Sweeper returns the unfenced broker with the lowest ID, which does the work that no leader has.
func (s *Service) Sweeper() protocol.NodeID {
	return clusterstate.FirstUnfenced(s.image.Load())
}
