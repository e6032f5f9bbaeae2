package config

import (
	"time"
)

// Mirrors are a broker's settings for all mirrors.
type Mirrors struct {
	// SourcesDir (klamm.mirror.sources.dir) has the client properties of each source. Default: none,
	// and the broker does not support mirrors.
	SourcesDir string
	// BytesPerSecond (klamm.mirror.max.bytes.per.second) limits the copying. The default is the maximum of int64.
	BytesPerSecond int64
	// SyncInterval (klamm.mirror.sync.interval.ms) is how often topics, configs and group offsets are
	// copied. Default 5 s.
	SyncInterval time.Duration
}

func (r *reader) mirrors() Mirrors {
	return Mirrors{
		SourcesDir:     r.text("klamm.mirror.sources.dir"),
		BytesPerSecond: r.long("klamm.mirror.max.bytes.per.second"),
		SyncInterval:   r.ms("klamm.mirror.sync.interval.ms"),
	}
}
