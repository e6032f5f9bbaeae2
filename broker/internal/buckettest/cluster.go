package buckettest

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

const (
	// Interval is the time between two rounds of tiered storage.
	Interval = time.Second
	// DeleteDelay is klamm.remote.delete.delay.ms.
	DeleteDelay = time.Minute
	// awaitLimit is how long Await waits.
	awaitLimit = 10 * DeleteDelay
)

// Cluster is the metadata and the bucket that some brokers share. A test may change the exported
// fields before it starts a broker.
type Cluster struct {
	T      *testing.T
	Bucket *memstore.Store
	// Source is klamm.remote.source.url, or nil.
	Source  objectstore.Store
	StoreID protocol.UUID
	// ObjectBytes is the size at which the backup splits objects, or 0 for the default.
	ObjectBytes int64
	// DeleteDelay is that of the package at first. Schedule thins out the recovery points.
	DeleteDelay time.Duration
	Schedule    point.Schedule
	// AuditInterval is the pause between two passes that read objects back, at ten requests a second.
	// By default nothing is read back.
	AuditInterval time.Duration
	// RoundTrip delays each request between two brokers.
	RoundTrip time.Duration
	// Machine sizes each broker's work with the bucket. By default it is the smallest.
	Machine resources.Limits
	// HasUnregisteredController makes the controller refuse the backup's request to activate the store.
	HasUnregisteredController atomic.Bool

	image       atomic.Pointer[metadata.Image]
	epochStart  int64 // the first offset of the controller epoch
	producerIDs producerIDs

	applying sync.Mutex // keeps the changes of the metadata in order, and is taken before mu
	mu       sync.Mutex
	running  map[protocol.NodeID]*Broker
}

// Run runs a test in a bubble, with a cluster that has an empty bucket and no brokers.
func Run(t *testing.T, test func(t *testing.T, c *Cluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, New(t)) })
}

// New returns a further cluster for a test in a bubble. Its brokers stop at the end of the test.
func New(t *testing.T) *Cluster {
	c := &Cluster{T: t, DeleteDelay: DeleteDelay, Bucket: memstore.New(), StoreID: protocol.NewUUID(), running: make(map[protocol.NodeID]*Broker)}
	c.image.Store(metadata.Empty())
	c.Apply(&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)})
	t.Cleanup(func() {
		for _, b := range c.brokers() {
			b.halt()
		}
	})
	return c
}

// Image returns the newest metadata.
func (c *Cluster) Image() *metadata.Image { return c.image.Load() }

// Apply replays records, and passes the change to the running brokers.
func (c *Cluster) Apply(records ...record.Record) {
	c.applying.Lock()
	defer c.applying.Unlock()
	delta := c.replay(c.Image(), records)
	img := delta.Apply(c.Image().Offset()+int64(len(records)), max(c.Image().Epoch(), 1), time.Now().UnixMilli())
	c.image.Store(img)
	for _, b := range c.brokers() {
		b.apply(delta, img)
	}
}

func (c *Cluster) replay(base *metadata.Image, records []record.Record) *metadata.Delta {
	return imagetest.Delta(c.T, base, records...)
}

func (c *Cluster) requestActivation(context.Context) error {
	if c.HasUnregisteredController.Load() {
		return protocol.ErrInvalidUpdateVersion
	}
	c.activateStore()
	return nil
}

// activateStore finalizes klamm.remote.version, as the controller does for the first tiered topic or backup.
func (c *Cluster) activateStore() {
	if _, active := c.Image().RemoteStore(); !active {
		c.Apply(&record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: c.StoreID})
	}
}

func (c *Cluster) markStore(id protocol.UUID) {
	c.Apply(&record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: id, StoreMarked: true})
}

// brokers returns the running brokers in the order of their IDs.
func (c *Cluster) brokers() []*Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.running), func(a, b *Broker) int { return int(a.ID - b.ID) })
}

// broker returns a running broker, or nil.
func (c *Cluster) broker(id protocol.NodeID) *Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running[id]
}

// Pass lets time pass, and returns when the brokers are idle.
func (c *Cluster) Pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// Await lets time pass until a condition holds, and ends the test if that takes many delete delays.
func (c *Cluster) Await(what string, holds func() bool) {
	c.T.Helper()
	began := time.Now()
	for c.Pass(0); !holds(); c.Pass(min(fetchInterval+time.Since(began)/8, Interval)) {
		if time.Since(began) > awaitLimit {
			c.T.Fatalf("waited %v in vain for %s", awaitLimit, what)
		}
	}
}

// Must ends the test after an error.
func (c *Cluster) Must(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}

// WantError fails the test unless an error contains a text.
func (c *Cluster) WantError(err error, text string) {
	c.T.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		c.T.Errorf("got the error %v, want one with %q", err, text)
	}
}
