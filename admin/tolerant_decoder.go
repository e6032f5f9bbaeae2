package admin

import (
	"context"
	"sync/atomic"
	"time"
)

// TolerantDecoder returns a decoder that reports each failure of another decoder in Record.DecodeError, so that
// reading does not depend on a schema registry. It returns nil for nil.
func TolerantDecoder(d Decoder) Decoder {
	if d == nil {
		return nil
	}
	return &tolerantDecoder{decoder: d}
}

// decoderPause is how long records do not wait for a registry after it has failed.
const decoderPause = 30 * time.Second

type tolerantDecoder struct {
	decoder Decoder
	failure atomic.Pointer[decoderFailure]
}

type decoderFailure struct {
	reason string
	at     time.Time
}

func (d *tolerantDecoder) Decode(ctx context.Context, r *Record) error {
	failure, limited := d.failure.Load(), ctx
	isPaused := failure != nil && time.Since(failure.at) < decoderPause
	if isPaused {
		// With a context that has ended, the decoder can still use the schemas that it has.
		var cancel context.CancelFunc
		limited, cancel = context.WithCancel(ctx)
		cancel()
	}
	err := d.decoder.Decode(limited, r)
	if err == nil {
		return nil
	}
	if !isPaused {
		failure = &decoderFailure{err.Error(), time.Now()}
		d.failure.Store(failure)
	}
	r.DecodeError = failure.reason
	return ctx.Err()
}
