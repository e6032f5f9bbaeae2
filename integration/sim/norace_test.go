//go:build !race

package sim

const (
	defaultSeeds     = 100
	withRaceDetector = false
)
