//go:build integration

package upgrade

import (
	"bytes"
	"encoding/binary"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// The same requests leave the same bytes in __consumer_offsets and __share_group_state,
// apart from timestamps, generated member IDs and the differences named below. Both brokers
// start from a copy of one directory, so the topic IDs and metadata hashes must be equal too.
func TestMixedGroupLogsEqualKafkas(t *testing.T) {
	harness.Soak(t)
	n := harness.Configured(t, harness.Klamm, groupSettings(1, "broker.rack=east")...)
	n.Format()
	n.Restart()
	w := n.World()
	for _, topic := range []string{"streams-repartition", "streams-changelog"} {
		w.CreateOn(topic, []int32{1}, []int32{1})
	}
	for _, h := range histories {
		w.CreateOn(h.name, []int32{1}, []int32{1})
	}
	n.Stop()
	original := t.TempDir()
	check.NoError(t, os.CopyFS(original, os.DirFS(n.Data())))

	logs := make(map[harness.Kind]map[string][]storedRecord)
	for _, kind := range []harness.Kind{harness.Kafka, harness.Klamm} {
		check.NoError(t, os.RemoveAll(n.Data()))
		check.NoError(t, os.CopyFS(n.Data(), os.DirFS(original)))
		n.Become(kind)
		n.Restart()
		w := n.World()
		for _, h := range histories {
			h.run(history{World: w, pause: func() {}}, h.name)
		}
		n.Stop()
		logs[kind] = map[string][]storedRecord{
			protocol.OffsetsTopic:         storedRecords(t, n, protocol.OffsetsTopic, "--offsets-decoder"),
			protocol.ShareGroupStateTopic: storedRecords(t, n, protocol.ShareGroupStateTopic, "--share-group-state-decoder"),
		}
	}
	compare := func(what string, kafka, klamm []storedRecord, expected func([]difference) bool) {
		if diff := diffRecords(kafka, klamm); len(kafka) == 0 || !expected(diff) {
			t.Errorf("%s: Kafka wrote %d records, and klamm %d:\n%v", what, len(kafka), len(klamm), diff)
		}
	}
	kafka, klamm := logs[harness.Kafka], logs[harness.Klamm]
	want, wantMigration := splitMigration(kafka[protocol.OffsetsTopic])
	got, gotMigration := splitMigration(klamm[protocol.OffsetsTopic])
	compare("groups", want, got, func(diff []difference) bool { return len(diff) == 0 })
	// klamm writes the offset again after the upgrade, because its last release drops the
	// offsets with the classic group. It also ends the epoch before the downgrade.
	compare("the migrating group", wantMigration, gotMigration, func(diff []difference) bool {
		return slices.EqualFunc(diff, []uint16{offsetCommitRecord, consumerGroupMetadataRecord}, func(d difference, recordType uint16) bool {
			return d.only == harness.Klamm && d.recordType() == recordType
		})
	})
	// klamm stores the start offset before the first delivery, and as it is after each
	// acknowledgement. TestMixedGroupsMoveBetweenKinds shows that each reads the other's updates.
	compare("share state", kafka[protocol.ShareGroupStateTopic], klamm[protocol.ShareGroupStateTopic], func(diff []difference) bool {
		return !slices.ContainsFunc(diff, func(d difference) bool { return d.recordType() != shareUpdateRecord })
	})
}

// splitMigration separates the records of the migrating group, and sorts them by key.
func splitMigration(records []storedRecord) (others, migration []storedRecord) {
	for _, r := range records {
		if bytes.Contains(r.key, []byte("migrating")) {
			migration = append(migration, r)
		} else {
			others = append(others, r)
		}
	}
	slices.SortStableFunc(migration, byKey)
	return others, migration
}

func byKey(a, b storedRecord) int { return bytes.Compare(a.key, b.key) }

// storedRecord is a record of a coordinator.
type storedRecord struct {
	key, value []byte // normalized
	decoded    string // by kafka-dump-log
}

func (r storedRecord) recordType() uint16 { return binary.BigEndian.Uint16(r.key) }

func (r storedRecord) equal(other storedRecord) bool {
	return bytes.Equal(r.key, other.key) && bytes.Equal(r.value, other.value)
}

// storedRecords returns the records of a topic's first partition. Kafka writes the
// records of several members in the order of a hash table, so adjacent records of one
// type are sorted by key.
func storedRecords(t *testing.T, n *harness.Node, topic, decoder string) (records []storedRecord) {
	segment := n.Data(topic+"-0", "00000000000000000000.log")
	out, err := check.Command(t, harness.KafkaTools(t), "dump-log", decoder, "--files", segment).CombinedOutput()
	if err != nil || bytes.Contains(out, []byte("Error")) {
		t.Fatalf("kafka-dump-log of %s's %s: %v\n%s", n.Kind, topic, err, out)
	}
	decoded := strings.Split(string(out), "\n| ")[1:]
	rest := check.ReadFile(t, segment)
	for len(rest) > 0 {
		var b batch.Batch
		b, rest, err = batch.Next(rest)
		check.NoError(t, err)
		check.NoError(t, b.Each(func(r batch.Record) error {
			line, _, _ := strings.Cut(decoded[len(records)], "\n")
			stored := storedRecord{key: normalizeBytes(r.Key), value: normalizeBytes(r.Value), decoded: line}
			if topic == protocol.OffsetsTopic && stored.recordType() == regularExpressionRecord && r.Value != nil {
				// The value ends with an offset in the metadata log, a timestamp and no tagged fields.
				clear(stored.value[len(stored.value)-17:][:8])
			}
			records = append(records, stored)
			return nil
		}))
	}
	for start, end := 0, 0; start < len(records); start = end {
		for end < len(records) && records[end].recordType() == records[start].recordType() {
			end++
		}
		slices.SortStableFunc(records[start:end], byKey)
	}
	return records
}

// Record types of __consumer_offsets, and of __share_group_state.
const (
	offsetCommitRecord, consumerGroupMetadataRecord, regularExpressionRecord = 1, 3, 16

	shareUpdateRecord = 1
)

var generatedID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// normalizeBytes returns a copy in which generated member IDs and the timestamps of the
// last hour are overwritten with constants.
func normalizeBytes(b []byte) []byte {
	b = generatedID.ReplaceAll(b, []byte("00000000-0000-0000-0000-000000000000"))
	for i := 0; i+8 <= len(b); i++ {
		if age := time.Now().UnixMilli() - int64(binary.BigEndian.Uint64(b[i:])); age >= 0 && age < time.Hour.Milliseconds() {
			copy(b[i:], "(millis)")
		}
	}
	return b
}

// difference is a record that only one kind of broker wrote.
type difference struct {
	only harness.Kind
	storedRecord
}

func (d difference) String() string { return string(d.only) + ": " + d.decoded + "\n" }

// diffRecords returns the records outside a longest common subsequence.
func diffRecords(kafka, klamm []storedRecord) (diff []difference) {
	common := make([][]int, len(kafka)+1)
	for i := len(kafka); i >= 0; i-- {
		common[i] = make([]int, len(klamm)+1)
		for j := len(klamm) - 1; j >= 0 && i < len(kafka); j-- {
			common[i][j] = max(common[i+1][j], common[i][j+1])
			if kafka[i].equal(klamm[j]) {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	for i, j := 0, 0; i < len(kafka) || j < len(klamm); {
		switch {
		case i < len(kafka) && j < len(klamm) && kafka[i].equal(klamm[j]):
			i, j = i+1, j+1
		case j == len(klamm) || i < len(kafka) && common[i+1][j] >= common[i][j+1]:
			diff = append(diff, difference{harness.Kafka, kafka[i]})
			i++
		default:
			diff = append(diff, difference{harness.Klamm, klamm[j]})
			j++
		}
	}
	return diff
}
