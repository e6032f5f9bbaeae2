package server

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func expectCounts(t *testing.T, l *Latencies, want map[string]uint64) {
	t.Helper()
	got := make(map[string]uint64)
	l.EachRequestCount(func(request string, version int16, n uint64) { got[fmt.Sprint(request, " v", version)] = n })
	l.EachErrorCount(func(request string, code protocol.Error, n uint64) { got[request+" "+code.Error()] = n })
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestUnsupportedAPIVersionsIsCountedAsVersionZero(t *testing.T) {
	var l Latencies
	_, addr := start(t, Config{Latencies: &l}, apiVersions(empty))
	p := connect(t, addr)
	p.send(1, &kmsg.ApiVersionsRequest{Version: 1000})
	p.expect(1)
	expectCounts(t, &l, map[string]uint64{"ApiVersions v0": 1, "ApiVersions UNSUPPORTED_VERSION": 1})
}

func TestFetchesAreSplitButTheirErrorsAreNot(t *testing.T) {
	var l Latencies
	ErrorCounter{l.countRequest(&Conn{ID: 1}, consumerFetch, 12)}.Add(protocol.None, 2)
	ErrorCounter{l.countRequest(&Conn{ID: 2}, followerFetch, 12)}.Add(protocol.None, 3)
	ErrorCounter{l.countRequest(&Conn{ID: 3}, followerFetch, 12)}.Add(32767, 1)
	expectCounts(t, &l, map[string]uint64{
		"FetchConsumer v12": 1, "FetchFollower v12": 2, "Fetch v12": 3,
		"Fetch NONE": 5, "Fetch UNKNOWN_SERVER_ERROR": 1,
	})
}

func TestClosingCountsOnlyWithAnErrorCode(t *testing.T) {
	var l Latencies
	for _, a := range []Answer{{None: true}, {Close: context.Canceled}, {Close: protocol.ErrCorruptMessage}} {
		ErrorCounter{l.countRequest(&Conn{}, protocol.KeyProduce, 9)}.addAnswer(&a, 9)
	}
	expectCounts(t, &l, map[string]uint64{"Produce v9": 3, "Produce CORRUPT_MESSAGE": 1})
}

func TestCountersCoverAllVersionsAndCodes(t *testing.T) {
	for key := range int16(kmsg.MaxKey + 1) {
		if info, _ := protocol.API(key); info.Max >= countedVersions {
			t.Errorf("%s has version %d; raise countedVersions", info.Name, info.Max)
		}
	}
	if name := protocol.Error(countedCodes - 1).Error(); !strings.HasPrefix(name, "ERROR_") {
		t.Errorf("%s is not counted; raise countedCodes", name)
	}
}

func TestOnlyARequestThatWaitsHasRemoteTime(t *testing.T) {
	const us = time.Microsecond
	var l Latencies
	for slot, waits := range map[int16]bool{protocol.KeyProduce: false, followerFetch: true} {
		m := measurement{stats: l.countRequest(&Conn{}, slot, 9), started: us, handled: 3 * us, waits: waits}
		m.observe(10 * us)
	}
	got := make(map[string]string)
	l.EachQuantile(time.Now(), []float64{0.5}, func(request string, _ Phase, _ float64, d time.Duration) {
		got[request] += fmt.Sprint(" ", d.Microseconds())
	})
	want := map[string]string{"Produce": " 1 2 0 10", "Fetch": " 1 2 7 10", "FetchFollower": " 1 2 7 10"}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// recordProduce returns all the work that the metrics add to a Produce request for 12 partitions.
func recordProduce() func() {
	l := new(Latencies)
	req := &Request{Body: produceRequest(), Conn: &Conn{}, Received: time.Now()}
	topic := kmsg.ProduceResponseTopic{Partitions: make([]kmsg.ProduceResponseTopicPartition, 12)}
	answer := Answer{Response: &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{topic}}}
	return func() {
		m := measurement{stats: l.countRequest(req.Conn, slotOf(req), 9), received: req.Received}
		m.started, m.handled = m.elapsed(), m.elapsed()
		m.finish(&answer, 9)
	}
}

func TestRecordingDoesNotAllocate(t *testing.T) {
	if n := testing.AllocsPerRun(100, recordProduce()); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkRecording(b *testing.B) {
	record := recordProduce()
	b.ReportAllocs()
	for b.Loop() {
		record()
	}
}
