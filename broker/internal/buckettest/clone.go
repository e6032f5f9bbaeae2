package buckettest

import (
	"fmt"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Clone returns a stopped broker's copy in a further cluster, which has the same metadata and bucket,
// and a topic as that cluster has it. The copy is not started.
func (t *Topic) Clone(b *Broker) (*Topic, *Broker) {
	c := New(t.c.T)
	c.Bucket, c.StoreID = t.c.Bucket, t.c.StoreID
	c.image.Store(t.c.Image())
	writerID := protocol.NewUUID()
	return &Topic{Name: t.Name, ID: t.ID, c: c}, &Broker{ID: b.ID, FS: b.FS.Kill(), Bucket: c.Bucket.Client(fmt.Sprint(writerID)), c: c, writerID: writerID}
}

// Cluster returns the topic's cluster.
func (t *Topic) Cluster() *Cluster { return t.c }

// RecoverMetadata skips leader epochs and producer IDs, as klamm metadata recover does. No broker may be running.
func (c *Cluster) RecoverMetadata() {
	var records []record.Record
	for t := range c.Image().Topics() {
		for p := range t.Partitions() {
			rec := p.Record(t.ID)
			rec.LeaderEpoch, rec.PartitionEpoch = rec.LeaderEpoch+remote.SkippedLeaderEpochs, rec.PartitionEpoch+1
			records = append(records, rec)
		}
	}
	records = append(records, &record.ProducerIDs{NextProducerID: c.Image().NextProducerID() + remote.SkippedProducerIDs})
	delta := c.replay(c.Image(), records)
	c.image.Store(delta.Apply(c.Image().Offset()+int64(len(records)), c.Image().Epoch(), 0))
}

// ElectController begins a controller epoch. No broker may be running.
func (c *Cluster) ElectController() {
	img := c.Image()
	c.epochStart = img.Offset() + 1
	c.image.Store(c.replay(img, nil).Apply(c.epochStart, img.Epoch()+1, 0))
}

// metadataEpochAt behaves as a metadata log that begins with the current controller epoch.
func (c *Cluster) metadataEpochAt(offset int64) protocol.ControllerEpoch {
	if offset < c.epochStart {
		return -1
	}
	return c.Image().Epoch()
}
