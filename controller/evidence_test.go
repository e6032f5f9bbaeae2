package controller

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// ports are the listeners of the world's brokers: b2:9092 and so on.
type ports struct {
	mu      sync.Mutex
	refuses map[string]bool
	dialled []string
}

func (p *ports) dial(_ context.Context, addr string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dialled = append(p.dialled, addr)
	if p.refuses[addr] {
		return fmt.Errorf("dial: %w", syscall.ECONNREFUSED)
	}
	return nil
}

func (p *ports) shut(addr string, refuses bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuses[addr] = refuses
}

// probedWorld is a world with a detector, in which brokers 2 and 3 have joined.
type probedWorld struct {
	*world
	*ports
	two, three protocol.BrokerEpoch
}

func evidence(t *testing.T, do func(t *testing.T, w *probedWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &probedWorld{ports: &ports{refuses: map[string]bool{}}}
		cfg := testConfig()
		cfg.Probe, cfg.InterBroker = w.dial, "BROKER"
		w.world = newWorld(t, cfg)
		defer w.stop()
		w.two, w.three = w.joinAt(2, 'a'), w.joinAt(3, 'b')
		synctest.Wait()
		w.machine.take()
		do(t, w)
	})
}

// joinAt is like join, for a broker that listens. It publishes the change as replay does.
func (w *probedWorld) joinAt(id int32, incarnation byte) protocol.BrokerEpoch {
	w.t.Helper()
	epoch := w.registerAt(id, incarnation, 9092)
	w.unfence(id, epoch)
	return epoch
}

func (w *probedWorld) registerAt(id int32, incarnation byte, port uint16) protocol.BrokerEpoch {
	w.t.Helper()
	before := w.machine.Image()
	req := registration(id, incarnation)
	for _, name := range []string{"CLIENT", "BROKER"} {
		l := kmsg.NewBrokerRegistrationRequestListener()
		l.Name, l.Host, l.Port = name, fmt.Sprintf("b%d-%s", id, name), port
		req.Listeners = append(req.Listeners, l)
	}
	epoch, err := w.c.RegisterBroker(req, soon()).Wait(w.t.Context())
	if err != nil {
		w.t.Fatalf("register %d: %v", id, err)
	}
	w.publish(before)
	return epoch
}

func (w *probedWorld) unfence(id int32, epoch protocol.BrokerEpoch) {
	w.t.Helper()
	before := w.machine.Image()
	w.beat(id, epoch)
	w.publish(before)
}

// die crashes a broker, so that its listener refuses connections.
func (w *probedWorld) die(id int32, epoch protocol.BrokerEpoch) {
	w.t.Helper()
	w.shut(fmt.Sprintf("b%d-BROKER:9092", id), true)
	w.c.Disconnected(protocol.NodeID(id), epoch)
	time.Sleep(refusalPause)
	if !w.fenced(protocol.NodeID(id)) {
		w.t.Fatalf("broker %d is dead and not fenced", id)
	}
}

func (w *probedWorld) beat(id int32, epoch protocol.BrokerEpoch) {
	w.t.Helper()
	resp, err := w.c.Heartbeat(beat(id, epoch, w.machine.Image().Offset()), soon()).Wait(w.t.Context())
	if err != nil || resp.IsFenced {
		w.t.Fatalf("heartbeat of %d: %+v, %v", id, resp, err)
	}
}

// publish publishes the changes since an image to the controller.
func (w *probedWorld) publish(before *metadata.Image) {
	w.t.Helper()
	delta := metadata.NewDelta(before)
	for b := range w.machine.Image().Brokers() {
		if old, ok := before.Broker(b.ID); ok && old == b {
			continue
		}
		rec := &record.RegisterBroker{BrokerID: b.ID, BrokerEpoch: b.Epoch, Endpoints: b.Endpoints, Fenced: b.Fenced}
		if err := delta.Replay(rec); err != nil {
			w.t.Fatal(err)
		}
	}
	img := delta.Apply(w.machine.Image().Offset(), 1, 0)
	w.c.Publish(delta, img)
}

func (w *probedWorld) fenced(id protocol.NodeID) bool {
	synctest.Wait()
	b, ok := w.machine.Image().Broker(id)
	return !ok || b.Fenced
}

func TestDeadBrokerIsFencedAtOnce(t *testing.T) {
	evidence(t, func(t *testing.T, w *probedWorld) {
		if _, err := w.create(4, "t").Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.shut("b2-BROKER:9092", true)
		w.c.Disconnected(2, w.two)
		time.Sleep(refusalPause - time.Nanosecond)
		if w.fenced(2) {
			t.Error("fenced after one refusal")
		}
		time.Sleep(time.Nanosecond)
		if !w.fenced(2) || w.fenced(3) {
			t.Error("a broker that is gone is not fenced, or another one is")
		}
		if seen, silent := w.c.FencedByEvidence(), w.c.FencedByTimeout(); seen != 1 || silent != 0 {
			t.Errorf("%d fenced by evidence and %d by timeout, want 1 and 0", seen, silent)
		}
		for p := range mustTopic(t, w.machine.Image(), "t").Partitions() {
			if p.Leader == 2 {
				t.Errorf("partition %d is led by a fenced broker", p.ID)
			}
		}
		// The next incarnation need not wait for the session to expire.
		w.shut("b2-BROKER:9092", false)
		w.joinAt(2, 'c')
	})
}

func TestRefusedConnectionsDoNotFenceALeaderWithABacklog(t *testing.T) {
	backlogs := liveness.NewBacklogs([]liveness.Backlog{{Topic: "t", Behind: []protocol.NodeID{3}, NeedsLeader: true}})
	for name, describe := range map[string]func(*kmsg.Tags){
		"described":  backlogs.Tag,
		"unreadable": func(tags *kmsg.Tags) { wire.Backlogs.Set(tags, []byte("{")) },
	} {
		t.Run(name, func(t *testing.T) {
			evidence(t, func(t *testing.T, w *probedWorld) {
				req := beat(2, w.two, w.machine.Image().Offset())
				describe(&req.UnknownTags)
				if _, err := w.c.Heartbeat(req, soon()).Wait(t.Context()); err != nil {
					t.Fatal(err)
				}
				w.shut("b2-BROKER:9092", true)
				w.c.Disconnected(2, w.two)
				time.Sleep(2 * refusalPause)
				if w.fenced(2) {
					t.Error("the broker is fenced before its session has expired")
				}
				w.beat(2, w.two)
				w.die(2, w.two)
			})
		})
	}
}

func mustTopic(t *testing.T, img *metadata.Image, name string) *metadata.Topic {
	t.Helper()
	topic, ok := img.Topic(name)
	if !ok {
		t.Fatalf("no topic %s", name)
	}
	return topic
}

func TestSuspicionIsCleared(t *testing.T) {
	for name, meanwhile := range map[string]func(w *probedWorld){
		"by a heartbeat": func(w *probedWorld) {
			time.Sleep(time.Millisecond)
			w.beat(2, w.two)
		},
		"by its listener": func(w *probedWorld) { w.shut("b2-BROKER:9092", false) },
		"because it is of an earlier incarnation": func(w *probedWorld) {
			w.c.Disconnected(2, w.two-1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			evidence(t, func(t *testing.T, w *probedWorld) {
				w.shut("b2-BROKER:9092", true)
				epoch := w.two
				if name == "because it is of an earlier incarnation" {
					epoch--
				}
				w.c.Disconnected(2, epoch)
				time.Sleep(refusalPause / 2)
				synctest.Wait()
				meanwhile(w)
				time.Sleep(time.Second)
				if w.fenced(2) {
					t.Error("fenced")
				}
			})
		})
	}
}

// A refusal counts only from a listener that was reached before, and this one never was.
func TestUnreachableListenerIsNoEvidence(t *testing.T) {
	evidence(t, func(t *testing.T, w *probedWorld) {
		w.shut("b4-BROKER:9092", true)
		four := w.joinAt(4, 'd')
		time.Sleep(3 * time.Second)
		w.c.Disconnected(4, four)
		time.Sleep(time.Second)
		if w.fenced(4) {
			t.Error("fenced")
		}
		// The listener opens shortly after the broker is unfenced, and counts from then on.
		w.shut("b4-BROKER:9092", false)
		time.Sleep(4 * time.Second)
		w.shut("b4-BROKER:9092", true)
		w.beat(4, four)
		w.c.Disconnected(4, four)
		time.Sleep(time.Second)
		if !w.fenced(4) {
			t.Error("not fenced")
		}
	})
}

// A broker crashes as soon as it serves.
func TestDeathRightAfterUnfencing(t *testing.T) {
	evidence(t, func(t *testing.T, w *probedWorld) {
		w.shut("b4-BROKER:9092", true)
		four := w.joinAt(4, 'd')
		time.Sleep(100 * time.Millisecond)
		w.shut("b4-BROKER:9092", false)
		time.Sleep(reachPause + time.Millisecond)
		w.die(4, four)
	})
}

// A broker that has not opened its listener counts as reached if its previous incarnation was, at
// the same address. Neither the broker nor the controller needs to have seen it unfenced yet.
func TestDeathBeforeTheListenerOpens(t *testing.T) {
	for name, die := range map[string]func(w *probedWorld, epoch protocol.BrokerEpoch){
		"unfenced": func(w *probedWorld, epoch protocol.BrokerEpoch) {
			w.unfence(2, epoch)
			w.c.Disconnected(2, epoch)
		},
		"while that is committed": func(w *probedWorld, epoch protocol.BrokerEpoch) {
			before := w.machine.Image()
			w.log.Hold()
			w.c.Heartbeat(beat(2, epoch, before.Offset()), soon())
			synctest.Wait()
			time.Sleep(time.Millisecond)
			w.c.Disconnected(2, epoch)
			synctest.Wait()
			w.log.Release()
			synctest.Wait()
			w.publish(before)
		},
	} {
		t.Run(name, func(t *testing.T) {
			evidence(t, func(t *testing.T, w *probedWorld) {
				w.die(2, w.two)
				die(w, w.registerAt(2, 'c', 9092))
				if w.fenced(2) {
					t.Fatal("fenced at once")
				}
				time.Sleep(refusalPause)
				if !w.fenced(2) {
					t.Error("not fenced")
				}
			})
		})
	}
}

func TestListenerThatIsNotOpenYetIsNoEvidence(t *testing.T) {
	for name, suspect := range map[string]func(w *probedWorld, epoch protocol.BrokerEpoch){
		"at another address": func(w *probedWorld, epoch protocol.BrokerEpoch) { w.c.Disconnected(2, epoch) },
		"for a new active controller": func(w *probedWorld, _ protocol.BrokerEpoch) {
			w.log.Depose(3)
			synctest.Wait()
			w.log.Lead()
		},
		"of a broker that has come back": func(w *probedWorld, epoch protocol.BrokerEpoch) {
			w.c.Disconnected(2, epoch)
			time.Sleep(refusalPause / 2)
			w.beat(2, epoch)
		},
	} {
		t.Run(name, func(t *testing.T) {
			evidence(t, func(t *testing.T, w *probedWorld) {
				w.die(2, w.two)
				port := uint16(9092)
				if name == "at another address" {
					port = 9093
					w.shut("b2-BROKER:9093", true)
				}
				epoch := w.registerAt(2, 'c', port)
				w.unfence(2, epoch)
				time.Sleep(time.Millisecond)
				suspect(w, epoch)
				time.Sleep(2 * refusalPause)
				if w.fenced(2) {
					t.Error("fenced")
				}
			})
		})
	}
}

// A suspicion that arises during an investigation is investigated afterwards.
func TestDeathWhileItIsSuspected(t *testing.T) {
	evidence(t, func(t *testing.T, w *probedWorld) {
		w.c.Disconnected(2, w.two) // it is alive, and reconnects
		time.Sleep(15 * time.Millisecond)
		w.beat(2, w.two)
		time.Sleep(time.Millisecond)
		w.shut("b2-BROKER:9092", true)
		w.c.Disconnected(2, w.two)
		time.Sleep(3 * refusalPause)
		if !w.fenced(2) {
			t.Error("not fenced")
		}
	})
}

// A broker in controlled shutdown closes its listener without being fenced early.
func TestShutdownIsNoEvidence(t *testing.T) {
	evidence(t, func(t *testing.T, w *probedWorld) {
		if _, err := w.create(4, "t").Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		leave := beat(2, w.two, 0)
		leave.WantShutdown = true
		if _, err := w.c.Heartbeat(leave, soon()).Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.shut("b2-BROKER:9092", true)
		w.c.Disconnected(2, w.two)
		time.Sleep(time.Second)
		if w.fenced(2) {
			t.Error("fenced before it has handed over")
		}
	})
}

// A new active controller probes for brokers that crashed with its predecessor, starting on that
// node.
func TestNewControllerFindsCrashedBrokers(t *testing.T) {
	evidence(t, func(t *testing.T, w *probedWorld) {
		w.shut("b3-BROKER:9092", true)
		w.ports.mu.Lock()
		w.dialled = nil
		w.ports.mu.Unlock()
		w.log.Depose(3)
		synctest.Wait()
		w.log.Lead()
		time.Sleep(refusalPause)
		if !w.fenced(3) || w.fenced(2) {
			t.Error("the dead one is not fenced, or another one is")
		}
	})
}

// The broker on a node whose controller was found gone needs no pause between its probes.
func TestNewControllerAfterItsPredecessorCrashed(t *testing.T) {
	for name, refuses := range map[string]bool{"its broker is gone": true, "its broker is alive": false} {
		t.Run(name, func(t *testing.T) {
			evidence(t, func(t *testing.T, w *probedWorld) {
				w.shut("b3-BROKER:9092", refuses)
				w.log.Depose(3)
				synctest.Wait()
				w.log.LeadAfter(3)
				if w.fenced(3) != refuses || w.fenced(2) {
					t.Error("fenced is another one than who is gone")
				}
				time.Sleep(time.Second)
				if w.fenced(3) != refuses || w.fenced(2) {
					t.Error("fenced is another one than who is gone, later")
				}
			})
		})
	}
}

func TestPredecessorIsSuspectedFirst(t *testing.T) {
	evidence(t, func(t *testing.T, w *probedWorld) {
		d := newDetector(&w.c.cfg, w.machine, nil, zerolog.Nop())
		d.suspectAll(w.machine.Image(), 3, protocol.NoNode, time.Now())
		var order []protocol.NodeID
		for _, s := range d.suspects {
			order = append(order, s.broker)
		}
		if !slices.Equal(order, []protocol.NodeID{3, 2}) {
			t.Errorf("suspected in the order %v", order)
		}
	})
}
