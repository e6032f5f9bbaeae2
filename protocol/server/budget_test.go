package server

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func metadataFor(name string, times int) kmsg.Request {
	return &kmsg.MetadataRequest{Version: 9, Topics: slices.Repeat([]kmsg.MetadataRequestTopic{{Topic: &name}}, times)}
}

func produceOf(size int) kmsg.Request {
	return &kmsg.ProduceRequest{Version: 9, Topics: []kmsg.ProduceRequestTopic{
		{Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, size)}}},
	}}
}

// amplify responds with 30 KB for each topic named "large", and parks a request for
// "parked".
func amplify(ctx context.Context, req *Request) Answer {
	resp, large := kmsg.NewPtrMetadataResponse(), strings.Repeat("x", 30_000)
	for _, topic := range req.Body.(*kmsg.MetadataRequest).Topics {
		switch *topic.Topic {
		case "parked":
			return waiting(nil)(ctx, req)
		case "large":
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: &large})
		}
	}
	return Answer{Response: resp}
}

func TestStalledClientsDoNotBlockOthers(t *testing.T) {
	partial := append(binary.BigEndian.AppendUint32(nil, 90<<20), make([]byte, 1100<<10)...)
	for name, tt := range map[string]struct {
		stalled []byte
		other   kmsg.Request
	}{
		"partial request":       {partial, produceOf(4 << 20)},
		"unread response":       {encode(1, metadataFor("t", 40_000)), metadataFor("t", 20_000)},
		"unread large response": {encode(1, metadataFor("large", 400)), metadataFor("large", 100)},
		"parked request":        {encode(1, metadataFor("parked", 40_000)), metadataFor("t", 20_000)},
		"behind a parked one":   {append(encode(1, metadataFor("parked", 1)), encode(2, produceOf(17<<20))...), produceOf(4 << 20)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ln := newPipeListener()
				_, stop := serveOn(t, Config{Memory: NewMemory(64 << 20)}, ln, metadata(amplify), produce(empty))
				defer stop()
				for range 3 {
					p := ln.connect(t)
					go func() { _, _ = p.Write(tt.stalled) }()
				}
				synctest.Wait()
				began, p := time.Now(), ln.connect(t)
				p.send(7, tt.other)
				p.expect(7)
				if waited := time.Since(began); waited > 3*time.Second {
					t.Errorf("the other client waited %v of simulated time", waited)
				}
			})
		})
	}
}

func TestSteadySenderKeepsItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln := newPipeListener()
		_, stop := serveOn(t, Config{Memory: NewMemory(16 << 20)}, ln, produce(empty))
		defer stop()
		request, steady, other := encode(1, produceOf(8<<20)), ln.connect(t), ln.connect(t)
		_, _ = steady.Write(request[:2<<20])
		go func() { _, _ = other.Write(request) }()
		for chunk := range slices.Chunk(request[2<<20:], 256<<10) {
			time.Sleep(500 * time.Millisecond)
			_, _ = steady.Write(chunk)
		}
		steady.expect(1)
		other.expect(1)
	})
}

// tooLongName is a request for one topic whose name has 32,768 bytes, which kmsg does not encode.
type tooLongName struct{ kmsg.Request }

func (r tooLongName) AppendTo(dst []byte) []byte {
	encode := func(nameBytes int) []byte {
		return append(binary.AppendUvarint(nil, uint64(nameBytes)+1), strings.Repeat("x", nameBytes)...)
	}
	return append(dst, bytes.Replace(metadataFor("xxx", 1).AppendTo(nil), encode(3), encode(math.MaxInt16+1), 1)...)
}

func TestOversizedRequestsCloseTheirConnection(t *testing.T) {
	_, addr := start(t, Config{MaxRequestMemory: 16 << 20}, metadata(amplify))
	for name, pair := range map[string][2]kmsg.Request{
		"string":    {metadataFor(strings.Repeat("x", math.MaxInt16), 1), tooLongName{metadataFor("", 1)}},
		"entries":   {metadataFor("t", 16_384), metadataFor("t", 16_385)},
		"structure": {metadataFor(strings.Repeat("x", 1000), 200), metadataFor(strings.Repeat("x", 1000), 220)},
		"response":  {metadataFor("large", 270), metadataFor("large", 290)},
	} {
		t.Run(name, func(t *testing.T) {
			p := connect(t, addr)
			p.send(1, pair[0])
			p.expect(1)
			p.send(2, pair[1])
			p.expectClosed()
		})
	}
}

func TestEstimateCoversEveryEmptyMessage(t *testing.T) {
	for key := range int16(kmsg.MaxKey + 1) {
		req := kmsg.RequestForKey(key)
		if req == nil {
			continue
		}
		req.SetVersion(req.MaxVersion())
		resp := kmsg.ResponseForKey(key)
		resp.SetVersion(req.MaxVersion())
		in, out := measure(req, math.MaxInt64), measure(resp, math.MaxInt64)
		if in.encodedBytes() < int64(len(req.AppendTo(nil))) || out.encodedBytes() < int64(len(resp.AppendTo(nil))) {
			t.Errorf("%s is larger than estimated: %+v, %+v", kmsg.NameForKey(key), in, out)
		}
	}
}

func TestConnectionsAtCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connections := NewConnections(NoConnectionLimits())
		connections.SetCapacity(2)
		ln := newPipeListener()
		_, stop := serveOn(t, Config{Connections: connections}, ln, metadata(empty))
		defer stop()
		first := ln.connect(t)
		first.served()
		unused, second := ln.connect(t), ln.connect(t)
		unused.expectClosed()
		second.served()
		ln.connect(t).expectClosed() // both are in use
		time.Sleep(2 * expendableAfter)
		first.served()
		ln.connect(t).served()
		second.expectClosed()
		first.served()
	})
}

// unsendable is a region whose file sendfile refuses.
type unsendable struct {
	*region
	directory *os.File
}

func (r unsendable) File() (*os.File, int64, bool) { return r.directory, 0, true }

func TestRegionIsReadWhenSendfileFails(t *testing.T) {
	file, content := segment(t, 4*sendfileFrom)
	directory, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { directory.Close() })
	p := servePartsTo(t, []Part{{Region: unsendable{&region{file: file, size: len(content)}, directory}}}, false)
	p.send(1, metadataRequest())
	if !bytes.HasSuffix(p.expect(1), content) {
		t.Error("the response does not end with the region")
	}
}

func TestReplacedConnectionEndsWhateverItWaitsFor(t *testing.T) {
	for name, limit := range map[string]func(*Connections){
		"capacity": func(cs *Connections) { cs.SetCapacity(1) },
		"max.connections": func(cs *Connections) {
			cs.SetLimits(ConnectionLimits{PerIP: Unlimited, Rate: Unlimited})
			cs.SetLimits(NoConnectionLimits())
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var muted context.Context
			connections, ln := NewConnections(NoConnectionLimits()), newPipeListener()
			_, stop := serveOn(t, Config{Connections: connections}, ln, metadata(func(ctx context.Context, req *Request) Answer {
				if muted == nil {
					muted = ctx
					req.Conn.Mute(10 * time.Minute)
				}
				return empty(ctx, req)
			}))
			defer stop()
			p := ln.connect(t)
			p.served()
			p.send(2, metadataRequest())
			time.Sleep(2 * expendableAfter)
			limit(connections)
			ln.connect(t).served()
			p.expectClosed()
			if muted.Err() == nil {
				t.Errorf("%s: the closed connection is no longer counted, but still has its goroutine", name)
			}
		})
	}
}

func TestUnreadResponsesStayWithinTheirLimit(t *testing.T) {
	const clients, megabyte = 20, 1_000_000
	for name, build := range map[string]func() Answer{
		"decoded": func() Answer {
			topics := []kmsg.MetadataResponseTopic{{Topic: new(strings.Repeat("x", megabyte/100))}}
			return Answer{Response: &kmsg.MetadataResponse{Topics: slices.Repeat(topics, 100)}}
		},
		"encoded": func() Answer { return Answer{Parts: []Part{{Bytes: make([]byte, megabyte)}}} },
	} {
		synctest.Test(t, func(t *testing.T) {
			memory, ln := NewMemory(8*2<<20), newPipeListener() // two responses are written at a time
			memory.LimitWaitingResponses(3 << 20)
			s, stop := serveOn(t, Config{Memory: memory}, ln, metadata(func(context.Context, *Request) Answer { return build() }))
			defer stop()
			for range clients {
				ln.connect(t).send(1, metadataRequest())
			}
			if synctest.Wait(); s.Connections() != 2+3 {
				t.Errorf("%s: %d of %d connections hold an unread response, want 5", name, s.Connections(), clients)
			}
			time.Sleep(2 * stallGrace)
			ln.connect(t).served()
		})
	}
}
