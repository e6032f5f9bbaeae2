package clientquota

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// world is a running Quotas on a fake clock.
type world struct {
	*Quotas
	t   *testing.T
	img *metadata.Image
}

func newWorld(t *testing.T) *world {
	lookup := func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("::ffff:192.0.2.9")}, nil
	}
	return &world{New(Config{Lookup: lookup}, zerolog.Nop()), t, metadata.Empty()}
}

func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		go func() { _ = w.Run(t.Context()) }()
		test(w)
	})
}

// set takes an entity such as "user=a client-id", in which a bare type is its
// default. The value 0 removes the quota.
func (w *world) set(entity string, kind Kind, value float64) {
	r := &record.ClientQuota{Key: kind.String(), Value: value, Remove: value == 0}
	for part := range strings.FieldsSeq(entity) {
		kind, name, named := strings.Cut(part, "=")
		if r.Entity = append(r.Entity, record.QuotaEntity{Type: kind}); named {
			r.Entity[len(r.Entity)-1].Name = &name
		}
	}
	delta := imagetest.Delta(w.t, w.img, r)
	w.img = delta.Apply(w.img.Offset()+1, 1, 0)
	w.Publish(delta, w.img)
}

func request(user, clientID string, body kmsg.Request) *server.Request {
	return &server.Request{Key: body.Key(), Body: body, ClientID: clientID, Conn: &server.Conn{Principal: "User:" + user}}
}

// send passes a request to a handler through the quotas, and returns the throttle time.
func (w *world) send(req *server.Request, handle server.Handler) time.Duration {
	api := w.Enforce(protocol.BrokerListener, []server.API{{Key: req.Key, Handle: handle}})[0]
	a := api.Serve(w.t.Context(), req)
	for a.Wait != nil {
		a = a.Wait(w.t.Context())
	}
	if a.Parts != nil {
		return time.Duration(binary.BigEndian.Uint32(a.Parts[0].Bytes)) * time.Millisecond
	}
	ms, _ := a.Response.(kmsg.ThrottleResponse).Throttle()
	return time.Duration(ms) * time.Millisecond
}

func respond(_ context.Context, req *server.Request) server.Answer {
	return server.Answer{Response: req.Body.ResponseKind()}
}

func (w *world) produce(user, clientID string, bytes int) time.Duration {
	req := request(user, clientID, &kmsg.ProduceRequest{Acks: 1})
	req.FrameSize = bytes
	return w.send(req, respond)
}

// fetch returns as much as the allowance permits.
func (w *world) fetch(req *server.Request) (bytes int, throttle time.Duration) {
	throttle = w.send(req, func(context.Context, *server.Request) server.Answer {
		bytes = min(w.FetchAllowance(req), 1<<20)
		return server.Answer{Wait: func(context.Context) server.Answer {
			return server.Answer{Parts: []server.Part{{Bytes: make([]byte, max(bytes, 4))}}}
		}}
	})
	return bytes, throttle
}

func expect[T comparable](w *world, what string, got, want T) {
	w.t.Helper()
	if got != want {
		w.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestPrecedenceAndSharing(t *testing.T) {
	// Each level names whether another user and another client id share the bucket of (u, c).
	levels := []struct {
		entity                   string
		otherUser, otherClientID bool
	}{
		{"user=u client-id=c", false, false},
		{"user=u client-id", false, false},
		{"user=u", false, true},
		{"user client-id=c", false, false},
		{"user client-id", false, false},
		{"user", false, true},
		{"client-id=c", true, false},
		{"client-id", true, false},
	}
	inWorld(t, func(w *world) {
		for i, level := range levels {
			w.set(level.entity, Produce, float64(1000*(i+1)))
		}
		w.set("user=u client-id=c", Fetch, 1) // each kind has its own precedence
		for i, level := range levels {
			time.Sleep(time.Hour)
			expect(w, level.entity, w.produce("u", "c", 3*1000*(i+1)), 2*time.Second)
			expect(w, level.entity+" shared with another user", w.produce("v", "c", 1) > 0, level.otherUser)
			expect(w, level.entity+" shared with another client id", w.produce("u", "d", 1) > 0, level.otherClientID)
			w.set(level.entity, Produce, 0)
		}
		expect(w, "without quotas", w.produce("u", "c", 1<<30), 0)
	})
}

func TestRatesHoldForConnectionsThatShareAQuota(t *testing.T) {
	const rate, seconds, connections = 100_000, 60, 3
	for _, kind := range []Kind{Produce, Fetch} {
		inWorld(t, func(w *world) {
			w.set("user", kind, rate)
			totals, end := make(chan int), time.Now().Add(seconds*time.Second)
			for range connections {
				go func() {
					total, fetch := 0, request("u", "c", &kmsg.FetchRequest{ReplicaID: -1})
					for time.Now().Before(end) {
						bytes, wait := 16_000, time.Duration(0)
						if kind == Produce {
							wait = w.produce("u", "c", bytes)
						} else {
							bytes, wait = w.fetch(fetch)
						}
						total += bytes
						time.Sleep(wait + time.Millisecond)
					}
					totals <- total
				}()
			}
			for range connections {
				if share := float64(<-totals) / (rate * seconds / connections); math.Abs(share-1) > 0.101 {
					t.Errorf("%s: a connection got %.2f of its share", kind, share)
				}
			}
		})
	}
}

func TestDebtOfABurstEndsWithTheWindow(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set("user=u", Produce, 50_000)
		for range 20 {
			w.produce("u", "", 900_000)
		}
		expect(w, "a small record during the burst", w.produce("u", "", 100), 11*time.Second)
		time.Sleep(11 * time.Second)
		for range 30 {
			expect(w, "a producer within the quota after the window", w.produce("u", "", 45_000), 0)
			time.Sleep(time.Second)
		}
	})
}

func TestLargeRequestAmongSmallRequestsWaitsOnlyForTheDebt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set("user=u", Produce, 50_000)
		expect(w, "the first large request", w.produce("u", "", 400_000), 7*time.Second)
		for range 30 {
			w.produce("u", "", 50)
		}
		if wait := w.produce("u", "", 400_000); wait < 15*time.Second || wait > 16*time.Second {
			t.Errorf("the second large request waits %v, want the debt of 15 s", wait)
		}
	})
}

func TestProducersThatStayAboveTheQuotaAreHeldToIt(t *testing.T) {
	const rate, period = 10_000, time.Hour
	for _, load := range []struct{ connections, bytes int }{{1, 1_000_000}, {20, 180_000}, {10, 50_000}, {10, 100_000}, {3, 70_000}, {30, 30_000}, {100, 16_000}, {300, 3000}} {
		inWorld(t, func(w *world) {
			w.set("user=u", Produce, rate)
			// The first request of each connection passes at once, so the count begins later.
			begin := time.Now().Add(maxDebt)
			totals := make(chan int)
			for i := range load.connections {
				go func() {
					total := 0
					for time.Sleep(time.Duration(i) * time.Millisecond); time.Since(begin) < period; {
						if time.Now().After(begin) {
							total += load.bytes
						}
						time.Sleep(w.produce("u", "", load.bytes) + time.Millisecond)
					}
					totals <- total
				}()
			}
			total := 0
			for range load.connections {
				total += <-totals
			}
			if share := float64(total) / (rate * period.Seconds()); math.Abs(share-1) > 0.02 {
				t.Errorf("%+v: the producers got %.2f of their quota", load, share)
			}
		})
	}
}

// Each consumer has a backlog in whole batches, and waits as it is told.
func TestManyConsumersGetShortThrottleTimesAndTakeTurns(t *testing.T) {
	const rate = 100_000
	for _, c := range []struct {
		consumers, batch int
		body             kmsg.Request
	}{
		{60, 16_000, &kmsg.FetchRequest{ReplicaID: -1}},
		{150, 16_000, &kmsg.ShareFetchRequest{}},
		{10, 1 << 20, &kmsg.FetchRequest{ReplicaID: -1}},
	} {
		inWorld(t, func(w *world) {
			w.set("user", Fetch, rate)
			// That is enough for four turns each.
			length := 4 * time.Duration(c.consumers*max(c.batch, rate/turnsPerWindow)) * time.Second / rate
			totals, end := make(chan int), time.Now().Add(length)
			for range c.consumers {
				go func() {
					total, longest, req := 0, time.Duration(0), request("u", "c", c.body)
					for time.Now().Before(end) {
						wait := w.send(req, func(context.Context, *server.Request) server.Answer {
							size := w.FetchAllowance(req)
							if size > 0 {
								size = max(size/c.batch, 1) * c.batch
							}
							total += size
							return server.Answer{Parts: []server.Part{{Bytes: make([]byte, 20+size)}}}
						})
						longest = max(longest, wait)
						time.Sleep(wait + time.Millisecond)
					}
					if longest > 5*time.Second {
						t.Errorf("one of %d consumers was throttled for %v", c.consumers, longest)
					}
					totals <- total
				}()
			}
			sum, least, quota := 0, math.MaxInt, rate*length.Seconds()
			for range c.consumers {
				total := <-totals
				sum, least = sum+total, min(least, total)
			}
			if used, share := float64(sum)/quota, float64(least*c.consumers)/quota; math.Abs(used-1) > 0.1 || share < 0.4 {
				t.Errorf("%d consumers used %.2f of the quota, and one got %.2f of its share", c.consumers, used, share)
			}
		})
	}
}

func TestChangedQuotaAppliesToADebt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set("user=u", Produce, 10)
		expect(w, "capped", w.produce("u", "", 1<<30), maxDebt)
		w.set("user=u", Produce, 1000)
		expect(w, "raised", w.produce("u", "", 0), 5010*time.Millisecond)
		w.set("user=u", Produce, 1)
		expect(w, "lowered", w.produce("u", "", 0), 5010*time.Millisecond)
	})
}

func TestThrottleTimeExcludesTheWaitForReplicas(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set("client-id", Produce, 1000)
		req := request("u", "", &kmsg.ProduceRequest{Acks: -1})
		req.FrameSize = 4000
		expect(w, "throttle", w.send(req, func(context.Context, *server.Request) server.Answer {
			return server.Answer{Wait: func(ctx context.Context) server.Answer {
				expect(w, "muted before the response", req.Conn.WasMuted(), true)
				time.Sleep(time.Second)
				return respond(ctx, req)
			}}
		}), 2*time.Second)
	})
}

type deny struct{}

func (deny) Authorize(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool { return false }
func (deny) Allows(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool    { return false }

func TestFetches(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set("user", Fetch, 1000)
		consumer := request("u", "", &kmsg.FetchRequest{ReplicaID: -1})
		w.fetch(consumer)
		bytes, wait := w.fetch(consumer)
		expect(w, "second fetch", fmt.Sprint(bytes, wait), "250 250ms")
		bytes, wait = w.fetch(request("u", "", &kmsg.FetchRequest{ReplicaID: -1}))
		expect(w, "new connection", fmt.Sprint(bytes, wait), "0 125ms")

		follower := request("u", "", &kmsg.FetchRequest{ReplicaID: 2})
		bytes, wait = w.fetch(follower)
		expect(w, "follower", fmt.Sprint(bytes, wait), "1048576 0s")
		follower.Permissions = deny{}
		bytes, wait = w.fetch(follower)
		expect(w, "replica id without ClusterAction", fmt.Sprint(bytes, wait), "0 125ms")
	})
}

func TestRequestPercentage(t *testing.T) {
	slow := func(ctx context.Context, req *server.Request) server.Answer {
		time.Sleep(100 * time.Millisecond)
		return respond(ctx, req)
	}
	inWorld(t, func(w *world) {
		w.set("user", Request, 20)
		start, requests := time.Now(), 0
		for ; time.Since(start) < 500*time.Second; requests++ {
			time.Sleep(w.send(request("u", "", new(kmsg.MetadataRequest)), slow))
		}
		if requests < 1000 || requests > 1030 {
			t.Errorf("%d requests of 100 ms passed in 500 s at 20 percent", requests)
		}
		w.set("user", Request, 0.001)
		expect(w, "cap", w.send(request("u", "", new(kmsg.MetadataRequest)), slow), time.Second)
		expect(w, "acks=0", w.send(request("u", "", new(kmsg.ProduceRequest)), slow), 0)
		heartbeat := request("u", "", new(kmsg.BrokerHeartbeatRequest))
		expect(w, "a broker's heartbeat", w.send(heartbeat, slow), 0)
		heartbeat.Permissions = deny{}
		expect(w, "a client's heartbeat", w.send(heartbeat, slow), time.Second)
	})
}

func TestOnlyThePingsOfNodesAreExemptFromQuotas(t *testing.T) {
	loaded := make(chan struct{})
	close(loaded)
	guard := access.New(access.Config{Authorizer: auth.Authorizer{SuperUsers: []string{"User:node"}}, Image: metadata.Empty, Loaded: loaded})
	unprotected := []server.API{{Key: protocol.KeyAPIVersions, Handle: respond}}
	protected := guard.Protect(protocol.BrokerListener, unprotected)
	ping := kmsg.NewPtrApiVersionsRequest()
	liveness.MarkPing(&ping.UnknownTags)
	handshake := func(software string) *kmsg.ApiVersionsRequest {
		return &kmsg.ApiVersionsRequest{ClientSoftwareName: software, ClusterID: new("c")}
	}
	for name, test := range map[string]struct {
		apis     []server.API
		req      *server.Request
		throttle int32
	}{
		"a ping without an authorizer":   {unprotected, request("ANONYMOUS", "", ping), 0},
		"a ping with ClusterAction":      {protected, request("node", "", ping), 0},
		"a ping without ClusterAction":   {protected, request("alice", "", ping), 1000},
		"the handshake before a ping":    {unprotected, request("ANONYMOUS", "", handshake("klamm")), 0},
		"the handshake of a client":      {unprotected, request("ANONYMOUS", "", handshake("apache-kafka-java")), 1000},
		"an ApiVersions that is no ping": {protected, request("node", "", kmsg.NewPtrApiVersionsRequest()), 1000},
	} {
		inWorld(t, func(w *world) {
			w.set("user", Request, 0.0001)
			answer := w.Enforce(protocol.BrokerListener, test.apis)[0].Serve(w.t.Context(), test.req)
			expect(w, name, answer.Response.(*kmsg.ApiVersionsResponse).ThrottleMillis, test.throttle)
		})
	}
}

func TestMutations(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set("user=u", Mutation, 2)
		// create reports the outcome of each topic, and the throttle time.
		create := func(user string, version int16, topics ...int) string {
			req, outcome := request(user, "", &kmsg.CreateTopicsRequest{Version: version}), ""
			wait := w.send(req, func(ctx context.Context, req *server.Request) server.Answer {
				m, a := w.Mutations(req.Conn.Principal, "", req.Body), respond(ctx, req)
				for _, partitions := range topics {
					outcome += fmt.Sprint(!errors.Is(m.Admit(partitions), protocol.ErrThrottlingQuotaExceeded), " ")
				}
				m.Report(a.Response)
				return a
			})
			expect(w, "muted", req.Conn.WasMuted(), wait > 0)
			return outcome + wait.String()
		}
		expect(w, "a burst of 22 is overdrawn once", create("u", 7, 20, 10), "true true 0s")
		expect(w, "in debt", create("u", 7, 1, 1), "false false 4s")
		expect(w, "old version", create("u", 5, 2), "true 5s")
		expect(w, "other user", create("v", 7, 1000, 1000), "true true 0s")
		time.Sleep(5 * time.Second)
		expect(w, "after the wait", create("u", 7, 1, 1), "true false 500ms")
	})
}

func TestConnectionRates(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set("ip", Connection, 1)
		w.set("ip=2001:db8:0:0:0:0:0:1", Connection, 2)
		w.set("ip=client.test", Connection, 3)
		synctest.Wait()
		for address, rate := range map[string]int{"192.0.2.1": 1, "192.0.2.2": 1, "2001:db8::1": 2, "192.0.2.9": 3} {
			atOnce, delayed := 0, 0
			for range 100 {
				if wait, ok := w.AdmitConnection(netip.MustParseAddr(address)); ok && wait == 0 {
					atOnce++
				} else if ok && wait <= maxConnectionDelay {
					delayed++
				}
			}
			expect(w, address, fmt.Sprint(atOnce, delayed), fmt.Sprint(11*rate, rate))
		}
		time.Sleep(2 * time.Second)
		wait, ok := w.AdmitConnection(netip.MustParseAddr("192.0.2.1"))
		expect(w, "refused connections cost nothing", ok && wait == 0, true)
	})
}

func TestStateIsBoundedAndExpires(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set("client-id", Produce, 1000)
		long := strings.Repeat("x", 30_000)
		expect(w, "long id", w.produce("u", long+"a", 2000), time.Second)
		expect(w, "other long id", w.produce("u", long+"b", 1000), 0)
		for i := range maxBuckets - 2 {
			w.produce("u", strconv.Itoa(i), 1)
		}
		expect(w, "first beyond the limit", w.produce("u", "a", 1000), 0)
		expect(w, "second beyond the limit", w.produce("u", "b", 2000), 2*time.Second)
		expect(w, "buckets", len(w.buckets[Produce].byHolder), maxBuckets+1)

		usage, throttled := w.Usage(Produce), w.Throttled(Produce)
		expect(w, "reported", fmt.Sprint(len(usage), throttled, usage[0]), "100 2 {  300 2000}")
		expect(w, "name is shortened", len(usage[1].ClientID) <= maxNameBytes, true)
		time.Sleep(3 * idleAfter)
		usage = w.Usage(Produce)
		expect(w, "after a pause", len(usage), 0)
	})
}

func TestClientsWithoutQuotasCauseNoAllocation(t *testing.T) {
	w := newWorld(t)
	api := w.Enforce(protocol.BrokerListener, []server.API{{Handle: func(context.Context, *server.Request) server.Answer { return server.Answer{None: true} }}})[0]
	produce, fetch := request("u", "c", new(kmsg.ProduceRequest)), request("u", "c", &kmsg.FetchRequest{ReplicaID: -1})
	for _, situation := range []string{"no quotas", "another user's quotas"} {
		expect(w, situation, testing.AllocsPerRun(100, func() {
			api.Serve(context.Background(), produce)
			api.Serve(context.Background(), fetch)
			w.FetchAllowance(fetch)
		}), 0)
		w.set("user=v", Produce, 1)
		w.set("user=v", Fetch, 1)
	}
}
