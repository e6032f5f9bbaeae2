package server

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"time"
)

// countedRegion counts its reads.
type countedRegion struct {
	region
	reads atomic.Int32
}

func (r *countedRegion) ReadAt(p []byte, off int64) (int, error) {
	r.reads.Add(1)
	return r.region.ReadAt(p, off)
}

func TestReaderThatHasStalledHoldsNoLargeBuffer(t *testing.T) {
	file, content := segment(t, 16<<20)
	records, memory := &countedRegion{region: region{file: file, size: len(content)}}, NewMemory(64<<20)
	security, config := withTLS(t)
	_, addr := start(t, Config{Security: security, Memory: memory}, metadata(func(context.Context, *Request) Answer {
		return Answer{Parts: []Part{{Region: records}}}
	}))
	p := connectTLS(t, addr, config)
	p.send(1, metadataRequest())

	deadline := time.Now().Add(5 * time.Second)
	for before := int32(0); before == 0 || records.reads.Load() != before || memory.copying.used.Load() > 0; {
		if time.Now().After(deadline) {
			t.Fatalf("the connection holds %d bytes after %d reads", memory.copying.used.Load(), before)
		}
		before = records.reads.Load()
		time.Sleep(50 * time.Millisecond)
	}
	if body := p.expect(1); !bytes.Equal(body[1:], content) {
		t.Errorf("got %d bytes, want %d, or they have changed", len(body)-1, len(content))
	}
}
