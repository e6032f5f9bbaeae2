package group

import (
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

func TestOffsetsSurviveKafkasHistory(t *testing.T) {
	type records = []coordinator.Record
	plain := func(o int64) coordinator.Record { return offsetRecord("g", "t", 0, offset{offset: o, expireMs: -1}) }
	inTxn := func(producer, o int64) coordinator.Record {
		r := plain(o)
		r.Transactional, r.ProducerID = true, producer
		return r
	}
	const abort, commit = 0, 1
	marker := func(producer int64, kind byte) coordinator.Record {
		return coordinator.Record{Key: []byte{0, 0, 0, kind}, Value: make([]byte, 6), Control: true, Transactional: true, ProducerID: producer}
	}
	classic, consumerKey := foundedRecord(&group{name: "g"}), []byte{0, 3, 0, 1, 'g'}
	consumer := coordinator.Record{Key: consumerKey, Value: make([]byte, 7)}
	for name, tt := range map[string]struct {
		log  records
		want int64
	}{
		"upgraded":              {records{classic, plain(30), groupTombstone("g"), consumer}, 30},
		"upgraded, downgraded":  {records{classic, plain(45), groupTombstone("g"), consumer, {Key: consumerKey}, classic}, 45},
		"committed, aborted":    {records{inTxn(7, 50), marker(7, commit), inTxn(7, 99), marker(7, abort), marker(7, commit)}, 50},
		"plain, committed":      {records{plain(3), inTxn(7, 60), marker(7, commit)}, 60},
		"open":                  {records{plain(3), inTxn(7, 60), marker(8, commit)}, 3},
		"plain before marker":   {records{inTxn(7, 60), plain(3), marker(7, commit)}, 3},
		"markers in order":      {records{inTxn(7, 1), inTxn(8, 2), marker(7, commit), marker(8, commit)}, 2},
		"markers reversed":      {records{inTxn(7, 1), inTxn(8, 2), marker(8, commit), marker(7, commit)}, 2},
		"deleted before marker": {records{inTxn(7, 60), offsetTombstone("g", "t", 0), marker(7, commit)}, -1},
	} {
		m := NewMachine(Config{}, zerolog.Nop())
		for i, r := range tt.log {
			r.Offset = int64(i)
			m.Replay(r)
		}
		out := m.Handle(time.Time{}, 1, Fetch{Group: "g", Partitions: []TopicIDPartition{{Topic: "t"}}})
		if got := out.Replies[0].Answer.([]FoundOffset)[0].Offset; got != tt.want {
			t.Errorf("%s: offset %d, want %d", name, got, tt.want)
		}
		out = m.Handle(time.Time{}, 1, Fetch{Group: "g", Partitions: []TopicIDPartition{{Topic: "t"}}, RequireStable: true})
		if got := out.Replies[0].Answer.([]FoundOffset)[0]; got.Unstable != (name == "open") {
			t.Errorf("%s: with RequireStable %+v", name, got)
		}
		if m.Release(); m.cfg.Memory.Used() != 0 {
			t.Errorf("%s: %d bytes stay charged", name, m.cfg.Memory.Used())
		}
	}
}

func TestPendingOffsetsAreDeletedButDoNotExpire(t *testing.T) {
	topicID := protocol.UUID{1}
	for name, tt := range map[string]struct {
		event any
		want  int64
	}{
		"retention":      {retentionCheck{}, 60},
		"group deleted":  {Delete{Group: "g"}, -1},
		"offset deleted": {DeleteOffsets{Group: "g", Partitions: []protocol.TopicPartition{{Topic: "t"}}}, -1},
		"topic deleted":  {TopicsDeleted{Topics: map[string]protocol.UUID{"t": topicID}}, -1},
		"namesake gone":  {TopicsDeleted{Topics: map[string]protocol.UUID{"t": {2}}}, 60},
	} {
		m, txn := NewMachine(Config{}, zerolog.Nop()), Transaction{ProducerID: 7}
		partition := TopicIDPartition{Topic: "t", ID: topicID}
		commit := Commit{Group: "g", Generation: -1, RetentionMs: -1, Transaction: &txn, Offsets: []NewOffset{{TopicIDPartition: partition, Offset: 60}}}
		for _, event := range []any{commit, tt.event, Marker{Transaction: txn, Commit: true}} {
			out := m.Handle(time.Now(), 1, event)
			if _, expiry := event.(retentionCheck); expiry && len(out.Records) > 0 {
				t.Errorf("%s: removed %d records", name, len(out.Records))
			}
			for _, r := range out.Records {
				r.Transactional, r.ProducerID = out.Producer != nil, 7
				m.Replay(r)
			}
		}
		out := m.Handle(time.Time{}, 1, Fetch{Group: "g", Partitions: []TopicIDPartition{partition}})
		if got := out.Replies[0].Answer.([]FoundOffset)[0].Offset; got != tt.want {
			t.Errorf("%s: offset %d, want %d", name, got, tt.want)
		}
	}
}
