//go:build race

package sim

// The race detector costs ten times as much.
const (
	defaultSeeds     = 8
	withRaceDetector = true
)
