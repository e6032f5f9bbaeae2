package logreport

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

var sample = Report{Unfinished: true, Logs: []Log{
	{TopicID: protocol.UUID{1}, Partition: 2, LeaderEpoch: 3, End: End{-1, 1 << 40}, EpochStart: 1 << 39, PreviousEpoch: -1, HighWatermark: 1 << 38, Directory: protocol.UUID{15: 4}, State: Incomplete | Offline},
	{Partition: 5, State: Whole | Damaged, DamageEnd: 1 << 35, Reached: 1 << 36},
	{Partition: 6, State: Rebooted, IsSameBoot: true},
}}

func TestReportSurvivesEncoding(t *testing.T) {
	var tags kmsg.Tags
	if _, ok := ReportOf(&tags); ok {
		t.Error("a heartbeat without the field has a report")
	}
	sample.Tag(&tags)
	if got, ok := ReportOf(&tags); !ok || !reflect.DeepEqual(got, sample) {
		t.Errorf("got %+v, want %+v", got, sample)
	}
}

func FuzzReport(f *testing.F) {
	var tags kmsg.Tags
	sample.Tag(&tags)
	valid := wire.LogReport.Value(&tags)
	f.Add(valid, wire.LogDamage.Value(&tags))
	f.Add(valid[:30], valid[:30])
	f.Fuzz(func(t *testing.T, data, damage []byte) {
		var in, out kmsg.Tags
		wire.LogReport.Set(&in, data)
		wire.LogDamage.Set(&in, damage)
		AckOf(&in)
		report, ok := ReportOf(&in)
		report.Tag(&out)
		if again, _ := ReportOf(&out); ok && !reflect.DeepEqual(again, report) {
			t.Errorf("%+v became %+v", report, again)
		}
	})
}
