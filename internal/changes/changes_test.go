package changes

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// memoryLog is a source without snapshots.
type memoryLog struct {
	batches []batch.Batch
	next    int64
}

func (l *memoryLog) String() string                  { return "the log" }
func (l *memoryLog) Extent() (inspect.Extent, error) { return inspect.Extent{}, nil }

func (l *memoryLog) ReadCheckpoint(snapshot.ID, func(record.Record) error) (snapshot.Header, error) {
	panic("the log has no checkpoint")
}

func (l *memoryLog) ReadLog(from int64, each func(batch.Batch) error) error {
	for _, b := range l.batches {
		if b.NextOffset() > from {
			if err := each(b); err != nil {
				return err
			}
		}
	}
	return nil
}

// add appends records with one cause, in a second of the log's time.
func (l *memoryLog) add(second int64, cause string, records ...record.Record) {
	for _, r := range records {
		record.SetCause(r, cause)
	}
	l.batches = append(l.batches, record.EncodeBatch(records, feature.Latest, l.next, 1, second*1000))
	l.next += int64(len(records))
}

var ordersID = protocol.UUID{1}

func orders(partitions int32) []record.Record {
	records := []record.Record{&record.Topic{Name: "orders", TopicID: ordersID}}
	for i := range partitions {
		replicas := []protocol.NodeID{3, 1}
		records = append(records, &record.Partition{TopicID: ordersID, PartitionID: i, Replicas: replicas, ISR: replicas, Leader: 3, Directories: make([]protocol.UUID, 2)})
	}
	return records
}

func change(partition int32, leader protocol.NodeID, isr ...protocol.NodeID) record.Record {
	return &record.PartitionChange{TopicID: ordersID, PartitionID: partition, Leader: leader, ISR: isr, LeaderRecovery: record.RecoveryUnchanged}
}

const same = record.LeaderUnchanged

// night is a log in which a broker fails and returns.
func night() *memoryLog {
	l := &memoryLog{}
	l.add(1, "registered", &record.RegisterBroker{BrokerID: 3, BrokerEpoch: 1})
	l.add(2, "CreateTopics", orders(3)...)
	l.add(100, "session expired", change(0, 1, 1), change(1, 1, 1), change(2, protocol.NoNode), &record.BrokerRegistrationChange{BrokerID: 3, BrokerEpoch: 1, Fenced: 1})
	l.add(200, "3 caught up", change(0, same, 1, 3))
	l.add(201, "IncrementalAlterConfigs", &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "orders", Name: "cleanup.policy", Value: new("compact")})
	l.add(202, "3 caught up", change(1, same, 1, 3))
	return l
}

// texts returns the rows without their times and offsets.
func texts(all []Change) (rows []string) {
	for _, l := range Fold(all) {
		rows = append(rows, strings.TrimSuffix(l.String()+" # "+l.Cause(), " # "))
	}
	return rows
}

func expect(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func read(t *testing.T, r *Reader, log inspect.Source) *Page {
	t.Helper()
	page, err := r.Read(log)
	if err != nil {
		t.Fatal(err)
	}
	return page
}

func about(t *testing.T, name string) *Reader {
	t.Helper()
	meanings, err := inspect.ParseObjects(name)
	if err != nil {
		t.Fatal(err)
	}
	return &Reader{Meanings: meanings, ForLines: true}
}

func TestChangesWithOneCauseShareALine(t *testing.T) {
	expect(t, texts(read(t, &Reader{ForLines: true}, night()).Changes),
		"broker 3 registered # registered",
		"topic orders created: 3 partitions # CreateTopics",
		"broker 3 fenced: 3 partitions changed (1 went offline, 2 new leaders, 2 ISRs shrank) # session expired",
		"2 partitions of orders changed (2 ISRs grew) # 3 caught up",
		"config topics/orders: cleanup.policy compact # IncrementalAlterConfigs")
}

func TestEveryChangeOfOnePartitionHasItsOwnLine(t *testing.T) {
	l := night()
	l.add(203, "lagged", change(0, same, 1))
	l.add(204, "3 caught up", change(0, same, 1, 3))
	l.add(205, "3 caught up", change(0, 3))
	expect(t, texts(read(t, about(t, "orders-0"), l).Changes),
		"partition orders-0 created: leader 3, isr [3,1], replicas [3,1] # CreateTopics",
		"partition orders-0: leader 3 -> 1, isr [3,1] -> [1] # session expired",
		"partition orders-0: isr [1] -> [1,3] # 3 caught up",
		"partition orders-0: isr [1,3] -> [1] # lagged",
		"partition orders-0: isr [1] -> [1,3] # 3 caught up",
		"partition orders-0: leader 1 -> 3 # 3 caught up")
	if others := slices.DeleteFunc(Fold(read(t, about(t, "orders-0"), l).Changes), Line.OnlyChangesISRs); len(others) != 3 {
		t.Errorf("the lines with more than an ISR are %v, want the creation and two elections", others)
	}
}

func TestCausesThatDifferOnlyInOffsetsShareALine(t *testing.T) {
	l := night()
	for i := range int32(3) {
		l.add(300, fmt.Sprint("broker 3: its log is whole and ends at offset ", 10*i), change(i, 3))
	}
	r := &Reader{Range: Range{From: inspect.At{Offset: new(l.next - 3)}}}
	expect(t, texts(read(t, r, l).Changes), "3 partitions of orders changed (3 new leaders) # broker 3: its log is whole and ends at offset ...")
	expect(t, texts(read(t, about(t, "orders-2"), l).Changes)[2:], "partition orders-2: leader none -> 3 # broker 3: its log is whole and ends at offset 20")
}

func TestRangeIncludesBothEndsAlsoWithinABatch(t *testing.T) {
	r := &Reader{Range: Range{From: inspect.At{Offset: new(int64(6))}, To: inspect.At{Offset: new(int64(7))}}}
	expect(t, texts(read(t, r, night()).Changes), "2 partitions of orders changed (1 went offline, 1 new leader, 1 ISR shrank) # session expired")
}

func TestReaderReturnsEachChangeOnce(t *testing.T) {
	l, r := night(), about(t, "orders")
	read(t, r, l)
	lagging := &memoryLog{batches: l.batches[:3]}
	expect(t, texts(read(t, r, lagging).Changes))
	l.add(300, "DeleteTopics", &record.RemoveTopic{TopicID: ordersID})
	expect(t, texts(read(t, r, l).Changes), "topic orders deleted # DeleteTopics")
	expect(t, texts(read(t, r, l).Changes))

	replaced := &memoryLog{}
	replaced.add(400, "again", orders(1)...)
	page := read(t, r, replaced)
	expect(t, append(texts(page.Changes), page.Gap), "topic orders created: 1 partition # again", "the log has been replaced, and is printed from its start")
}

func TestHugeStepIsCountedForALineAndListedForJSON(t *testing.T) {
	l := &memoryLog{}
	l.add(1, "CreateTopics", orders(maxFolded+10)...)
	expect(t, texts(read(t, &Reader{ForLines: true}, l).Changes), fmt.Sprintf("topic orders created: %d partitions # CreateTopics", maxFolded+10))
	if n := len(read(t, &Reader{}, l).Changes); n != maxFolded+11 {
		t.Errorf("got %d changes, want %d", n, maxFolded+11)
	}
	var offline []record.Record
	for i := range int32(maxFolded + 10) {
		offline = append(offline, change(i, protocol.NoNode))
	}
	l.add(2, "fenced", offline...)
	expect(t, texts(read(t, &Reader{ForLines: true}, l).Changes)[1:], "2010 partitions changed (among the first 2000: 2000 went offline) # fenced")
}

func TestHistoryOfAUserHasTheRemovalOfItsACLs(t *testing.T) {
	acl := func(id byte, principal string) record.Record {
		return &record.AccessControlEntry{ACLID: protocol.UUID{id}, ResourceType: 2, ResourceName: "orders\x1b", PatternType: 3, Principal: principal, Host: "*", Operation: 3, PermissionType: 3}
	}
	l := &memoryLog{}
	l.add(1, "CreateAcls", acl(1, "User:alice"), acl(2, "User:bob"))
	l.add(2, "DeleteAcls", &record.RemoveAccessControlEntry{ACLID: protocol.UUID{2}}, &record.RemoveAccessControlEntry{ACLID: protocol.UUID{1}})
	rows := strings.Join(Rows(Fold(read(t, about(t, "users/alice"), l).Changes)), "\n")
	if strings.Count(rows, "ALLOW User:alice") != 2 || !strings.Contains(rows, "ACL removed: ") || strings.ContainsAny(rows, "\x1b") || strings.Contains(rows, "bob") {
		t.Errorf("got:\n%q", rows)
	}
}

func compare(t *testing.T, l *memoryLog, from int64, name string) *Diff {
	t.Helper()
	before, err := inspect.ReadImage(l, inspect.At{Offset: &from})
	if err != nil {
		t.Fatal(err)
	}
	after, err := inspect.ReadImage(l, inspect.At{})
	if err != nil {
		t.Fatal(err)
	}
	d, err := Compare(before, after, name)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func differences(t *testing.T, d *Diff, log inspect.Source) []string {
	t.Helper()
	all, err := d.Changes(log)
	if err != nil {
		t.Fatal(err)
	}
	return texts(all)
}

func TestEachFieldOfADifferenceHasItsOwnCause(t *testing.T) {
	l := night()
	expect(t, differences(t, compare(t, l, 4, "orders/0"), l),
		"partition orders-0: leader 3 -> 1 # session expired",
		"partition orders-0: isr [3,1] -> [1,3] # 3 caught up")
	expect(t, differences(t, compare(t, l, 4, "brokers"), l), "broker 3: fenced false -> true # session expired")
}

func TestCreationAndDeletionExplainATopicsPartitions(t *testing.T) {
	l := night()
	expect(t, differences(t, compare(t, l, 0, "orders"), l),
		"topic orders created: 3 partitions # CreateTopics",
		"config topics/orders: cleanup.policy compact # IncrementalAlterConfigs")
	expect(t, differences(t, compare(t, l, 0, "orders"), nil), "config topics/orders: cleanup.policy compact", "topic orders created: 3 partitions")
	l.add(300, "DeleteTopics", &record.RemoveTopic{TopicID: ordersID})
	expect(t, differences(t, compare(t, l, 4, "orders"), l), "topic orders deleted: 3 partitions # DeleteTopics")

	otherID := protocol.UUID{2}
	replicas := []protocol.NodeID{1}
	l.add(301, "again", &record.Topic{Name: "orders", TopicID: otherID},
		&record.Partition{TopicID: otherID, Replicas: replicas, ISR: replicas, Leader: 1, Directories: make([]protocol.UUID, 1)})
	expect(t, differences(t, compare(t, l, 11, "orders"), l),
		"config topics/orders: cleanup.policy compact -> removed; topic orders deleted; 3 partitions # DeleteTopics", "topic orders created: 1 partition # again")
	expect(t, differences(t, compare(t, l, 11, "orders/2"), l), "partition orders-2 deleted # DeleteTopics")
}

func TestUnfoldedDiffHasOnlyTheNamedObject(t *testing.T) {
	d := compare(t, night(), 0, "configs/topics/orders")
	var text, object bytes.Buffer
	err := errors.Join(inspect.ShowChanges(&text, d.from, d.to, d.Fields()), inspect.ShowChangesJSON(&object, d.from, d.to, d.Fields()))
	if err != nil {
		t.Fatal(err)
	}
	expect(t, strings.Split(text.String(), "\n"),
		"--- offset 0 epoch 1", "+++ offset 11 epoch 1", "+/configs/topics/orders/cleanup.policy: compact", "")
	expect(t, []string{strings.TrimSpace(object.String())},
		`{"from":{"offset":0,"epoch":1,"timestamp":1000},"to":{"offset":11,"epoch":1,"timestamp":202000},`+
			`"changes":[{"path":"/configs/topics/orders/cleanup.policy","from":null,"to":"compact"}]}`)
}
