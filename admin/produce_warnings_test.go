package admin

import (
	"strings"
	"testing"
	"time"
)

// warningsOf returns the warnings for a record that is produced twice to a topic with six partitions.
func warningsOf(o ProduceOptions, configs string, r Record) []string {
	values := make(map[string]string)
	for assignment := range strings.FieldsSeq(configs) {
		name, value, _ := strings.Cut(assignment, "=")
		values[name] = value
	}
	check := newRecordCheck(o, 6, values)
	return append(check.warnings(r), check.warnings(r)...)
}

func checkOneWarning(t *testing.T, name string, got []string, want string) {
	t.Helper()
	if len(got) != boolInt(want != "") || !strings.Contains(strings.Join(got, ""), want) {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func TestPartitionThatIsNotTheKeysGetsOneWarning(t *testing.T) {
	key, keep := Bytes("foobar"), ProduceOptions{KeepPartitions: true}
	const hashed = (-790332482 & 0x7fffffff) % 6 // from Kafka's test of Utils.murmur2
	const other = (hashed + 1) % 6
	for name, c := range map[string]struct {
		options ProduceOptions
		record  Record
		want    string
	}{
		"kept":           {keep, Record{Key: key, Partition: other}, "pass --repartition"},
		"given for all":  {ProduceOptions{Partition: new(int32(other))}, Record{Key: key, Value: key}, "omit the partition"},
		"tombstone":      {ProduceOptions{Partition: new(int32(other))}, Record{Key: key}, "deletes the key \"foobar\" only in partition"},
		"given and kept": {ProduceOptions{Partition: new(int32(other)), KeepPartitions: true}, Record{Key: key, Value: key}, "partition and pass --repartition"},
		"the key's":      {keep, Record{Key: key, Partition: hashed}, ""},
		"no key":         {keep, Record{Partition: other}, ""},
		"no partition":   {keep, Record{Key: key, Partition: -1}, ""},
		"repartitioned":  {ProduceOptions{}, Record{Key: key, Partition: other}, ""},
	} {
		checkOneWarning(t, name, warningsOf(c.options, "", c.record), c.want)
	}
}

func TestTimestampBeyondRetentionGetsOneWarning(t *testing.T) {
	const oneDay = "cleanup.policy=delete retention.ms=86400000"
	keep, old := ProduceOptions{KeepTimestamps: true}, Record{Timestamp: time.Now().Add(-48 * time.Hour)}
	for configs, want := range map[string]string{
		oneDay: "beyond the topic's retention.ms=86400000",
		"cleanup.policy=compact,delete retention.ms=86400000":    "--reset-timestamps",
		"cleanup.policy=compact retention.ms=86400000":           "",
		"cleanup.policy=delete retention.ms=-1":                  "",
		"cleanup.policy=delete retention.ms=9223372036854775807": "",
		oneDay + " message.timestamp.type=LogAppendTime":         "replaces the records' timestamps",
		"": "needs DescribeConfigs",
	} {
		checkOneWarning(t, configs, warningsOf(keep, configs, old), want)
	}
	checkOneWarning(t, "half expired", warningsOf(keep, oneDay, Record{Timestamp: time.Now().Add(-12 * time.Hour)}), "")
	checkOneWarning(t, "nearly expired", warningsOf(keep, oneDay, Record{Timestamp: time.Now().Add(time.Minute - 24*time.Hour)}), "near or beyond")
	checkOneWarning(t, "unknown retention", warningsOf(keep, "", Record{Timestamp: time.Now().Add(-2 * time.Hour)}), "needs DescribeConfigs")
	checkOneWarning(t, "reset", warningsOf(ProduceOptions{}, oneDay, old), "")
	for _, at := range []time.Time{{}, time.UnixMilli(-1), time.Now().Add(-time.Minute)} {
		checkOneWarning(t, at.String(), warningsOf(keep, oneDay, Record{Timestamp: at}), "")
		checkOneWarning(t, at.String(), warningsOf(keep, "", Record{Timestamp: at}), "")
	}
}
