package role

import (
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

var (
	lagRecords = host.Gauge("klamm_group_lag_records", "Offsets from a group's oldest unconsumed record to the high watermark, summed over a topic's partitions.")
	lagSeconds = host.Gauge("klamm_group_lag_seconds", "Age of a group's oldest unconsumed record in a topic; 0 without lag, and absent after a day without members or commits.")
	lagOmitted = host.Gauge("klamm_group_lag_omitted", "Pairs of group and topic that lack a lag metric, by reason.")
)

func (s *services) emitLag(emit telemetry.Emit) {
	report, ok := s.lag.Report()
	if !ok {
		return
	}
	unknown, inactive := 0, 0
	for _, l := range report.Lags {
		if l.Records >= 0 {
			emit(lagRecords, float64(l.Records), "group", l.Group, "topic", l.Topic)
		}
		switch {
		case l.Inactive:
			inactive++
		case l.Age < 0:
			unknown++
		default:
			emit(lagSeconds, l.Age.Seconds(), "group", l.Group, "topic", l.Topic)
		}
	}
	emit(lagOmitted, float64(inactive), "reason", "inactive")
	emit(lagOmitted, float64(report.OverLimit), "reason", "limit")
	emit(lagOmitted, float64(unknown), "reason", "unknown")
}
