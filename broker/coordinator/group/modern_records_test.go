package group

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// protocols.log is a segment in which Kafka 4.4 runs and deletes groups of every type, and
// protocols.txt is the output of its dump tool.

// rewrite builds the record of a key from a group's state.
func rewrite(g *modernGroup, key grouprecord.Key, original coordinator.Record) coordinator.Record {
	switch keys := keysOf[g.kind]; key.Type {
	case keys.group:
		return g.epochRecord(g.epoch, g.metadataHash)
	case keys.member:
		return g.memberRecord(key.Name, &g.members[key.Name].subscription)
	case keys.targetEpoch:
		return g.targetEpochRecord(g.assignmentEpoch, g.assignedMs)
	case keys.target:
		return g.targetRecord(key.Name, g.targets[key.Name])
	case keys.current:
		return g.progressRecord(key.Name, g.members[key.Name].progress)
	case grouprecord.ShareStateKey:
		return g.shareRecord(g.share.shareSets)
	case grouprecord.TopologyKey:
		return g.record(key.Type, "", grouprecord.Encode(g.streams.topology))
	}
	regex, _ := grouprecord.Decode[grouprecord.Regex](original.Value)
	regex.Topics = g.matches[key.Name]
	return g.record(key.Type, key.Name, grouprecord.Encode(regex))
}

func TestModernRecordsAreKafkas(t *testing.T) {
	memory := NewMemory(1 << 30)
	m, types := NewMachine(Config{Memory: memory}, zerolog.Nop()), make(map[grouprecord.Type]bool)
	for i, r := range kafkaRecords(t, "protocols.log") {
		if err := m.replay(r); err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
		key, err := grouprecord.DecodeKey(r.Key)
		if err != nil || r.Value == nil {
			continue
		}
		types[key.Type] = true
		if again := rewrite(m.modern[key.Group], key, r); !bytes.Equal(again.Key, r.Key) || !bytes.Equal(again.Value, r.Value) {
			t.Errorf("record %d:\n got %x %x\nwant %x %x", i, again.Key, again.Value, r.Key, r.Value)
		}
	}
	if used := memory.Used(); len(types) != 18 || len(m.modern)+len(m.groups) > 0 || used != 0 {
		t.Errorf("%d types of records; %d groups and %d bytes are left", len(types), len(m.modern)+len(m.groups), used)
	}
}

func TestModernRecordTextIsKafkas(t *testing.T) {
	text, err := os.ReadFile("testdata/kafka/protocols.txt")
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(string(text), "\n")
	for i, r := range kafkaRecords(t, "protocols.log") {
		if key, value, _ := RecordText(r.Key, r.Value); key+" "+value != want[i] {
			t.Errorf("record %d:\n got %s %s\nwant %s", i, key, value, want[i])
		}
	}
}

// The values are those of the first group in protocols.log.
func TestMetadataHashIsKafkas(t *testing.T) {
	id, err := protocol.ParseUUID("nan3x2dSRKizULoI_AKqaQ")
	if err != nil {
		t.Fatal(err)
	}
	img := growTopic(applyMetadata(metadata.Empty(), &record.RegisterBroker{BrokerID: 1, Rack: new("east")}), "consumer", id, 2)
	if got := NewMachine(Config{}, zerolog.Nop()).metadataHash(img, []string{"consumer", "missing"}); got != -6166789219025311855 {
		t.Errorf("got %d", got)
	}
}

func TestGroupThatThePreviousReleaseReplacedIsDeletedOnce(t *testing.T) {
	s := newScript()
	s.log = append(kafkaRecords(t, "protocols.log")[:5], foundedRecord(&group{name: "consumer"}))
	s.load()
	if got := len(s.log) - 6; got != 6 || s.m.groups["consumer"] == nil || len(s.m.modern) > 0 {
		t.Fatalf("%d tombstones; groups %v %v", got, s.m.groups, s.m.modern)
	}
	if s.load(); len(s.log) != 12 || s.m.groups["consumer"] == nil {
		t.Errorf("the second load wrote %d records; groups %v", len(s.log)-12, s.m.groups)
	}
}

// FuzzModernReplay replaces one of Kafka's records, and then uses what was loaded.
func FuzzModernReplay(f *testing.F) {
	records := kafkaRecords(f, "protocols.log")
	for i := 0; i < len(records); i += 3 {
		f.Add(uint8(i), records[i].Key, records[i].Value)
	}
	f.Fuzz(func(_ *testing.T, at uint8, key, value []byte) {
		s := newScript()
		s.quiet = true
		s.log = append(records[:int(at)%len(records):int(at)%len(records)], coordinator.Record{Key: key, Value: value})
		s.load()
		RecordText(key, value)
		for name, g := range s.m.modern {
			s.call(Explain{name})
			s.call(DescribeModern{name, g.kind})
			s.tell(assignmentDue{g})
		}
		s.advance(11 * time.Minute)
	})
}

func TestPatternsAreLimited(t *testing.T) {
	for pattern, ok := range map[string]bool{
		strings.Repeat("a", 32767): true, `orders\.[a-z]{1,200}`: true,
		"a(": false, strings.Repeat("[a-z]{1000}", 100): false, strings.Repeat(`\pL`, 10_000): false,
	} {
		if err := CheckPattern(pattern); (err == nil) != ok {
			t.Errorf("%.20s: %v", pattern, err)
		}
	}
	if matches := matcher(`a|ab|\Q.`); !matches("ab") || matches("abc") || matches("cab") {
		t.Error("a pattern must match the whole name")
	}
}

func TestClassicDescriptionOfAModernGroupSaysWhyItFails(t *testing.T) {
	m := NewMachine(Config{}, zerolog.Nop())
	m.modern["g"] = newModernGroup("g", Consumer, m.cfg.Memory)
	described := m.Handle(time.Time{}, 1, Describe{Group: "g"}).Replies[0].Answer.(*kmsg.DescribeGroupsResponseGroup)
	if described.ErrorMessage == nil || *described.ErrorMessage != "Group g is not a classic group." {
		t.Errorf("got %+v", described)
	}
}
