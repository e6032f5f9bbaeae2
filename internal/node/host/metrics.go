package host

import (
	"slices"

	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/telemetry"
)

// Gauge returns a family of gauges.
func Gauge(name, help string) *telemetry.Family { return &telemetry.Family{Name: name, Help: help} }

// Counter returns a family of counters.
func Counter(name, help string) *telemetry.Family {
	return &telemetry.Family{Name: name, Help: help, Counter: true}
}

// OneIf returns the value of a boolean gauge.
func OneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

// The families that both the node and the broker role emit.
var (
	ProblemCount = Gauge("klamm_problems", "Problems of a kind that this node reports to klamm cluster health.")
	DirSize      = Gauge("klamm_log_directory_size_bytes", "Size of a log directory's volume.")
	DirFree      = Gauge("klamm_log_directory_free_bytes", "Free bytes on a log directory's volume.")
)

// EmitProblems emits the number of problems of each kind, except those that another collector emits.
func EmitProblems(emit telemetry.Emit, problems []problem.Problem, except ...problem.Kind) {
	counts := make(map[problem.Kind]float64)
	for _, p := range problems {
		counts[p.Kind]++
	}
	for _, kind := range problem.BrokerKinds() {
		if !slices.Contains(except, kind) {
			EmitProblemCount(emit, kind, counts[kind])
		}
	}
}

// EmitProblemCount emits the number of problems of one kind.
func EmitProblemCount(emit telemetry.Emit, kind problem.Kind, count float64) {
	emit(ProblemCount, count, "kind", string(kind), "severity", string(kind.Severity()))
}
