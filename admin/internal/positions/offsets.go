package positions

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// The newest versions of OffsetCommitKey and OffsetCommitValue. Higher keys describe groups.
const newestOffsetKey, newestOffsetValue = 1, 4

var errUndecodable = errors.New("the record is malformed, or its version is unknown")

type key struct {
	group, topic string
	partition    int32
}

// commit is an offset, or −1 for its deletion. Of two commits the later record counts, in whichever
// order their transactions end.
type commit struct {
	recordOffset, offset int64
	metadata             string
	age                  clusterstate.CommitAge
}

// offsets replays a partition of __consumer_offsets.
type offsets struct {
	topics    map[string]protocol.UUID
	committed map[key]commit
	pending   map[int64]map[key]commit // by producer ID
}

func newOffsets(topics map[string]protocol.UUID) *offsets {
	return &offsets{topics, make(map[key]commit), make(map[int64]map[key]commit)}
}

func (o *offsets) replay(b batch.Batch, rec batch.Record) error {
	r := kbin.Reader{Src: rec.Key}
	version := r.Uint16()
	if b.IsControl() {
		kind := kmsg.ControlRecordKeyType(r.Int16())
		if r.Ok() {
			o.end(b.ProducerID(), kind == kmsg.ControlRecordKeyTypeCommit)
		}
		return r.Complete()
	} else if version > newestOffsetKey {
		return nil
	}
	k := key{r.String(), r.String(), r.Int32()}
	id, wanted := o.topics[k.topic]
	if !r.Ok() || !wanted {
		return r.Complete()
	}
	c := commit{recordOffset: b.BaseOffset() + int64(rec.OffsetDelta), offset: -1}
	if rec.Value != nil {
		var v kmsg.OffsetCommitValue
		if v.ReadFrom(rec.Value) != nil || v.Version < 0 || v.Version > newestOffsetValue {
			return errUndecodable
		}
		if v.TopicID == protocol.ZeroUUID || v.TopicID == id { // otherwise it is for an earlier topic of that name
			c.offset, c.metadata = v.Offset, v.Metadata
			c.age = clusterstate.CommitAge{
				Epoch:    max(clusterstate.LossEpochOf(&v), protocol.LeaderEpoch(v.LeaderEpoch)),
				TimeMs:   v.CommitTimestamp,
				Untagged: v.Version < newestOffsetValue,
			}
		}
	}
	switch producer := b.ProducerID(); {
	case !b.IsTransactional() || rec.Value == nil:
		o.committed[k] = c
	case o.pending[producer] == nil:
		o.pending[producer] = map[key]commit{k: c}
	default:
		o.pending[producer][k] = c
	}
	return nil
}

func (o *offsets) end(producerID int64, commits bool) {
	for k, c := range o.pending[producerID] {
		if commits && c.recordOffset >= o.committed[k].recordOffset {
			o.committed[k] = c
		}
	}
	delete(o.pending, producerID)
}

func (o *offsets) finish(commits func(int64) bool) (all []Position) {
	for id := range o.pending {
		o.end(id, commits(id))
	}
	for k, c := range o.committed {
		if c.offset >= 0 {
			all = append(all, Position{Group: k.group, Topic: k.topic, Partition: k.partition, Offset: c.offset, Metadata: c.metadata, age: c.age})
		}
	}
	return all
}
