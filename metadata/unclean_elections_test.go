package metadata

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

type election = record.UncleanElection

// replayElections applies one encoded record for each change. Those with a new leader epoch elect a leader.
func replayElections(t *testing.T, changes ...election) *Partition {
	t.Helper()
	p := new(Partition)
	for _, e := range changes {
		change := record.NewPartitionChange(protocol.UUID{1}, 0)
		change.UncleanElections, change.Cause = []election{e}, "a test"
		if e.LeaderEpoch > p.LeaderEpoch {
			change.Leader = 1
		}
		p = p.Changed(reencode(t, change))
	}
	return p
}

func reencode[R record.Record](t *testing.T, rec R) (decoded R) {
	t.Helper()
	err := record.Each(record.EncodeBatch([]record.Record{rec}, feature.Latest, 0, 1, 0), func(e record.Entry) error {
		decoded = e.Record.(R)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return decoded
}

func TestPartitionKeepsAnAccountOfItsUncleanElections(t *testing.T) {
	first := election{LeaderEpoch: 1, From: 100, To: 200, TimeMs: 5, MetadataOffset: 6, Reason: "first"}
	acknowledgement := election{LeaderEpoch: 1, Acknowledged: true}
	for name, c := range map[string]struct{ changes, want []election }{
		"separate losses stay apart": {
			[]election{first, {LeaderEpoch: 2, From: 300}},
			[]election{first, {LeaderEpoch: 2, From: 300}},
		},
		"an acknowledgement keeps the offsets": {
			[]election{first, acknowledgement},
			[]election{{LeaderEpoch: 1, From: 100, To: 200, TimeMs: 5, MetadataOffset: 6, Acknowledged: true}},
		},
		"a loss from the same offset absorbs the earlier one, whose late acknowledgement does not count": {
			[]election{first, {LeaderEpoch: 2, From: 100}, acknowledgement},
			[]election{{LeaderEpoch: 2, From: 100, To: 200}},
		},
		"an acknowledged loss is not reported again": {
			[]election{first, acknowledgement, {LeaderEpoch: 2, From: 100}},
			[]election{{LeaderEpoch: 2, From: 100}},
		},
		"only the first report of the offset counts": {
			[]election{{LeaderEpoch: 1, From: -1, TimeMs: 5}, {LeaderEpoch: 1, From: 7, MetadataOffset: 9}, {LeaderEpoch: 1, From: 8}},
			[]election{{LeaderEpoch: 1, From: 7, TimeMs: 5, MetadataOffset: 9}},
		},
		"an acknowledgement does not cover a loss that is absorbed later": {
			[]election{first, {LeaderEpoch: 2, From: -1, Acknowledged: true}, {LeaderEpoch: 2, From: 50}},
			[]election{{LeaderEpoch: 2, From: 50, To: 200, Reason: "first"}},
		},
	} {
		snapshot := reencode(t, replayElections(t, c.changes...).Record(protocol.UUID{1}))
		if !slices.Equal(snapshot.UncleanElections, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, snapshot.UncleanElections, c.want)
		}
	}
}

func TestPartitionRemembersItsLastUncleanElections(t *testing.T) {
	var changes []election
	for epoch := range protocol.LeaderEpoch(20) {
		changes = append(changes, election{LeaderEpoch: epoch + 1, From: int64(epoch)})
	}
	changes[18].From = record.UnknownOffset
	got := replayElections(t, changes...).UncleanElections
	if !slices.Equal(got, changes[20-maxUncleanElections:]) || !slices.Equal(got.After(17), []election{changes[17], changes[19]}) {
		t.Errorf("got %+v, and after epoch 17 %+v", got, got.After(17))
	}
}
