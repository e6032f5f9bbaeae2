package server

import (
	"context"
	"crypto/tls"
	"io"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/turns"
)

// usedUpTurns returns a scheduler for one processor that admits nothing until the test sends a round.
func usedUpTurns(t *testing.T) (*turns.Scheduler, chan<- struct{}) {
	rounds := make(chan struct{})
	t.Cleanup(func() { close(rounds) })
	scheduler := turns.New(1, func() { <-rounds })
	scheduler.TryTake(turns.CostPerProcessor)
	return scheduler, rounds
}

func counting(handled *atomic.Int32) Handler {
	return func(ctx context.Context, req *Request) Answer {
		handled.Add(1)
		return empty(ctx, req)
	}
}

func TestNodePassesTheClientsThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler, rounds := usedUpTurns(t)
		var handled atomic.Int32
		ln := newPipeListener()
		isFromNode := func(req *Request) bool { return req.Key == kmsg.ListGroups.Int16() }
		_, stop := serveOn(t, Config{Turns: scheduler, IsFromNode: isFromNode, WriteTimeout: time.Second}, ln,
			metadata(counting(&handled)), listGroups(empty), produce(empty))
		defer stop()
		node := ln.connect(t)
		node.send(1, listGroupsRequest())
		rounds <- struct{}{}
		node.expect(1)

		scheduler.TryTake(turns.CostPerProcessor)
		const perRound = turns.CostPerProcessor / unknownCost
		for range 3 * perRound {
			ln.connect(t).send(1, metadataRequest())
		}
		for round := range int32(3) {
			node.send(2, produceRequest())
			node.expect(2)
			synctest.Wait()
			if got, want := handled.Load(), round*perRound; got != want {
				t.Errorf("%d rounds have admitted %d requests, want %d", round, got, want)
			}
			rounds <- struct{}{}
		}
	})
}

func TestSilentPeersTakeNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler, rounds := usedUpTurns(t)
		security, config := withTLS(t)
		ln := newPipeListener()
		_, stop := serveOn(t, Config{Turns: scheduler, Security: security}, ln, metadata(empty))
		defer stop()
		for range acceptsPerTurn - 12 {
			ln.connect(t)
		}
		// Each slow peer takes one turn for the start of its handshake, and then holds none.
		for range 10 {
			if _, err := ln.connect(t).Write([]byte{0x16, 3, 1}); err != nil {
				t.Fatal(err)
			}
		}
		for waiting := 10; waiting > 0; waiting -= turns.CostPerProcessor / handshakeCost {
			synctest.Wait()
			if backlog := scheduler.Backlog(); backlog.Logins != waiting || backlog.Requests != 0 {
				t.Fatalf("the backlog is %+v, want %d logins", backlog, waiting)
			}
			rounds <- struct{}{}
		}
		served := make(chan struct{})
		go func() {
			for {
				select {
				case rounds <- struct{}{}:
				case <-served:
					return
				}
			}
		}()
		client := newPeer(t, tls.Client(ln.connect(t).Conn, config))
		client.send(1, metadataRequest())
		client.expect(1)
		served <- struct{}{}
	})
}

func TestWorkOfAClientThatHasLeftIsDropped(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports a closed connection behind unread bytes")
	}
	withoutAcks := kmsg.NewPtrProduceRequest()
	withoutAcks.Version, withoutAcks.Acks = 9, 0
	scheduler, rounds := usedUpTurns(t)
	var handled, handledWithoutAcks atomic.Int32
	s, addr := start(t, Config{Turns: scheduler}, metadata(counting(&handled)), produce(func(ctx context.Context, req *Request) Answer {
		if req.Body.(*kmsg.ProduceRequest).Acks == 0 {
			return counting(&handledWithoutAcks)(ctx, req)
		}
		return counting(&handled)(ctx, req)
	}))
	for _, requests := range [][]kmsg.Request{{metadataRequest(), withoutAcks, metadataRequest()}, {produceRequest()}, {withoutAcks}} {
		client := connect(t, addr)
		for _, req := range requests {
			client.send(1, req)
		}
		_ = client.Close()
	}
	patient := connect(t, addr)
	patient.send(1, metadataRequest())
	for scheduler.Backlog().Logins+scheduler.Backlog().Requests < 4 {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(turns.ImpatientAfter)
	rounds <- struct{}{}
	patient.expect(1)
	for s.Connections() > 1 {
		time.Sleep(time.Millisecond)
	}
	if handled.Load() != 1 || handledWithoutAcks.Load() != 2 {
		t.Errorf("handled %d requests that expect a response, and %d with acks=0; want 1 and 2", handled.Load(), handledWithoutAcks.Load())
	}
}

func TestListenerAcceptsOnlyAFewConnectionsInEachRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler, rounds := usedUpTurns(t)
		ln := newPipeListener()
		s, stop := serveOn(t, Config{Turns: scheduler}, ln, metadata(empty))
		defer stop()
		for range 3*acceptsPerTurn - 1 {
			go ln.connect(t)
		}
		for round := 1; round <= 3; round++ {
			synctest.Wait()
			if got, want := s.Connections(), round*acceptsPerTurn-1; got != want {
				t.Errorf("round %d ends with %d connections, want %d", round, got, want)
			}
			rounds <- struct{}{}
		}
	})
}

func TestSlowRequestsMakeTheNextRequestCostMore(t *testing.T) {
	h := turnHistory{turns: startingTurns}
	for _, step := range []struct {
		took  time.Duration
		cost  int
		class turns.Class
	}{
		{timePerCost, 1, turns.Busy},
		{10 * timePerCost, 10, turns.Busy},
		{time.Minute, turns.CostPerProcessor, turns.Busy},
		{time.Minute, turns.CostPerProcessor, turns.Heavy},
		{timePerCost, 1, turns.Busy},
	} {
		h.noteHandled(step.took)
		if cost, class := h.requestCost(100), h.nextClass(0); cost != step.cost || class != step.class {
			t.Errorf("%+v: got the cost %d and the class %d", step, cost, class)
		}
		if afterPause := h.nextClass(time.Minute); (afterPause == turns.Heavy) != (step.class == turns.Heavy) {
			t.Errorf("%+v: after a pause, the class is %d", step, afterPause)
		}
	}
}

func TestWaitForADecoderDoesNotMakeAConnectionHeavy(t *testing.T) {
	h := turnHistory{turns: startingTurns}
	for range 2 {
		h.waited += time.Minute
		h.noteHandled(time.Minute + timePerCost)
	}
	if cost, class := h.requestCost(100), h.nextClass(0); cost != 1 || class != turns.Busy {
		t.Errorf("got the cost %d and the class %d", cost, class)
	}
}

func TestOneEventWakesOnlyAFewResponsesInEachRound(t *testing.T) {
	for bytes, perRound := range map[int]int32{100: turns.CostPerProcessor, 15 * bytesPerCost: turns.CostPerProcessor / 16} {
		synctest.Test(t, func(t *testing.T) {
			const clients = acceptsPerTurn - 2 // The listener takes no turn for so few.
			rounds, event := make(chan struct{}), make(chan struct{})
			defer close(rounds)
			scheduler := turns.New(1, func() { <-rounds })
			ln, body := newPipeListener(), make([]byte, bytes)
			_, stop := serveOn(t, Config{Turns: scheduler}, ln, produce(func(context.Context, *Request) Answer {
				return Answer{Wait: func(context.Context) Answer {
					<-event
					return Answer{Parts: []Part{{Bytes: body}}}
				}}
			}))
			defer stop()
			var responses atomic.Int32
			for range clients {
				client := ln.connect(t)
				client.send(1, produceRequest())
				go func() {
					if _, err := io.CopyN(io.Discard, client.Conn, int64(bytes)); err == nil {
						responses.Add(1)
					}
					_, _ = io.Copy(io.Discard, client.Conn) // The server's stop ends it.
				}()
			}
			for synctest.Wait(); scheduler.Backlog().Requests > 0; synctest.Wait() {
				rounds <- struct{}{}
			}
			scheduler.TryTake(turns.CostPerProcessor)
			close(event)
			for round := range int32(2) {
				synctest.Wait()
				if got, want := responses.Load(), min(round*perRound, clients); got != want {
					t.Errorf("%d rounds have sent %d responses of %d bytes, want %d", round, got, bytes, want)
				}
				if round == 0 {
					rounds <- struct{}{}
				}
			}
		})
	}
}
