package server

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowReaderOfALargeResponseIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunks, idle = 8, 3 * time.Second
		large := func(context.Context, *Request) Answer {
			return Answer{Parts: []Part{{Bytes: make([]byte, chunks*progressBytes)}}}
		}
		connections := NewConnections(NoConnectionLimits())
		connections.SetCapacity(1)
		ln := newPipeListener()
		_, stop := serveOn(t, Config{IdleTimeout: idle, Connections: connections}, ln, listGroups(large), metadata(empty))
		defer stop()
		p := ln.connect(t)
		p.send(1, listGroupsRequest())
		if _, err := p.r.Discard(4); err != nil {
			t.Fatal(err)
		}
		for i := range chunks {
			time.Sleep(time.Second)
			ln.connect(t).expectClosed() // It finds no idle connection to replace.
			if _, err := io.CopyN(io.Discard, p.r, progressBytes); err != nil {
				t.Fatalf("chunk %d: %v", i, err)
			}
		}
		if _, err := p.r.Discard(5); err != nil { // as many bytes as the header has
			t.Fatal(err)
		}
		if got := p.closedAfter(); got != idle {
			t.Errorf("the connection is closed %v after its response, want %v", got, idle)
		}
	})
}

func TestRequestThatWaitsForMemoryIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := NewMemory(1 << 20)
		held, err := memory.decode.acquire(t.Context(), nil, memory.decode.size)
		if err != nil {
			t.Fatal(err)
		}
		connections := NewConnections(NoConnectionLimits())
		connections.SetCapacity(1)
		ln := newPipeListener()
		_, stop := serveOn(t, Config{IdleTimeout: 3 * time.Second, Memory: memory, Connections: connections}, ln, metadata(empty))
		defer stop()
		p := ln.connect(t)
		p.send(1, metadataFor("t", 4000))
		time.Sleep(2 * expendableAfter)
		ln.connect(t).expectClosed() // It finds no idle connection to replace.
		held.release()
		p.expect(1)
		time.Sleep(time.Second)
		p.served()
	})
}

func TestHalfSentRequestThatWaitsForMemoryIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := NewMemory(64 << 20)
		held, err := memory.large.acquire(t.Context(), nil, memory.large.size)
		if err != nil {
			t.Fatal(err)
		}
		defer held.release()
		connections := NewConnections(NoConnectionLimits())
		connections.SetCapacity(1)
		ln := newPipeListener()
		_, stop := serveOn(t, Config{Memory: memory, Connections: connections}, ln, metadata(empty), produce(empty))
		defer stop()
		stalled := ln.connect(t)
		stalled.served()
		frame := encode(1, produceOf(2*maxPooled))
		go func() { _, _ = stalled.Write(frame[:len(frame)-1]) }()
		time.Sleep(2 * expendableAfter)
		ln.connect(t).served()
	})
}
