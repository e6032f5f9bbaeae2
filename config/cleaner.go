package config

import (
	"math"
	"time"

	"github.com/klamm/klamm/internal/base/saturate"
)

// Cleaner are the log cleaner's settings.
type Cleaner struct {
	// Threads (log.cleaner.threads) is 0 if log.cleaner.enable is false. Default 1.
	Threads int
	// MapBytes (log.cleaner.dedupe.buffer.size, 128 MiB) and BufferBytes
	// (log.cleaner.io.buffer.size, 512 KiB) are shared by the threads.
	MapBytes    int64
	BufferBytes int
	// LoadFactor (log.cleaner.io.buffer.load.factor). Default 0.9.
	LoadFactor float64
	// BytesPerSecond (log.cleaner.io.max.bytes.per.second). The default is no limit.
	BytesPerSecond float64
	// Backoff (log.cleaner.backoff.ms) is at least 10 ms. Default 15 s.
	Backoff time.Duration
}

const (
	cleanerMapKey  = "log.cleaner.dedupe.buffer.size"
	cleanerLoadKey = "log.cleaner.io.buffer.load.factor"
	cleanerRateKey = "log.cleaner.io.max.bytes.per.second"
)

// positiveCleanerKeys have no validator in Kafka, but no cleaner can work unless they are positive.
var positiveCleanerKeys = []string{cleanerMapKey, cleanerLoadKey, cleanerRateKey}

// minCleanerMapBytes is the size that each thread's map must exceed after a dynamic change.
const minCleanerMapBytes = 1 << 20

// errCleanerMapTooSmall has Kafka's text.
var errCleanerMapTooSmall = errorf("requirement failed: log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.")

func (v Value) isPositive() bool { return v.Int > 0 || v.Double > 0 }

// positive returns the value of a numeric key, or its default and false if that is not positive.
func (l Layers) positive(name string) (Value, bool) {
	if v := l.brokerParsed(name); v.isPositive() {
		return v, true
	}
	return Layers{}.brokerParsed(name), false
}

func (l Layers) cleaner() Cleaner {
	size, _ := l.positive(cleanerMapKey)
	load, _ := l.positive(cleanerLoadKey)
	rate, _ := l.positive(cleanerRateKey)
	c := Cleaner{
		MapBytes: size.Int, BufferBytes: int(l.brokerInt("log.cleaner.io.buffer.size")),
		LoadFactor: min(load.Double, 1), BytesPerSecond: min(rate.Double, math.MaxFloat64),
		Backoff: max(saturate.Millis(l.brokerInt("log.cleaner.backoff.ms")), 10*time.Millisecond),
	}
	if l.brokerParsed("log.cleaner.enable").Bool {
		c.Threads = int(l.brokerInt("log.cleaner.threads"))
	}
	return c
}

// checkCleaner warns of values that are replaced or not honoured, and of a cleaner that is off.
func (r *reader) checkCleaner() {
	file := Layers{Static: func(name string) (string, bool) { return r.values[name].Value, r.set(name) }}
	for _, name := range positiveCleanerKeys {
		if _, ok := file.positive(name); !ok {
			r.warn(name, "expected a positive number; using the default, %s", brokerIndex[name].Default)
		}
	}
	if file.checkCompactionLags() != nil {
		r.warn("log.cleaner."+maxLagKey, "it is less than log.cleaner.%s, and no record is compacted before that time", minLagKey)
	}
	for _, name := range []string{"log.cleaner.enable", "log.cleaner.threads"} {
		if r.set(name) && file.cleaner().Threads == 0 {
			r.warn(name, "the cleaner is off: compacted topics grow on this broker, and their other replicas keep all tombstones")
		}
	}
}
