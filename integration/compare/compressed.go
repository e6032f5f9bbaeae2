package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// jsonRecords is the number of records that a compressedLoad sends.
const jsonRecords = 500_000

// writeJSONRecords writes events of about 330 bytes, one per line.
func writeJSONRecords(path string) error {
	rng := rand.New(rand.NewPCG(1, 2))
	words := make([]string, 2000)
	for i := range words {
		for range 3 + rng.IntN(7) {
			words[i] += string(rune('a' + rng.IntN(26)))
		}
	}
	pick := func(from ...string) string { return from[rng.IntN(len(from))] }
	var lines []byte
	for i := range jsonRecords {
		text := make([]string, 16)
		for k := range text {
			text[k] = pick(words...)
		}
		lines = fmt.Appendf(lines, `{"id":"%016x%016x","time":%d,"type":%q,"user":{"id":%d,"country":%q,"agent":"Mozilla/5.0 (X11; Linux x86_64)"},"page":"/products/%s/%d","price":%.2f,"text":%q}`+"\n",
			rng.Uint64(), rng.Uint64(), 1_790_000_000_000+7*i, pick("view", "click", "cart", "order"), rng.IntN(1e6), pick("DE", "US", "FR", "BR"),
			pick(words...), rng.IntN(1e4), 100*rng.Float64(), strings.Join(text, " "))
	}
	return os.WriteFile(path, lines, 0o644)
}

// compressedLoad has kcat produce the file of writeJSONRecords, so that a real client makes
// and compresses the batches.
type compressedLoad struct{ file, codec string }

func (l compressedLoad) run(tg *target, _ time.Duration) ([]metric, error) {
	t, remove, err := makeTopic(tg, 1, 1, suiteTimeout)
	if err != nil {
		return nil, err
	}
	m := startMeter(tg.pids)
	if _, err := output("kcat", "-P", "-b", tg.boot[0], "-t", t.name, "-z", l.codec, "-X", "batch.size=131072", "-l", l.file); err != nil {
		return nil, err
	}
	u, err := m.stop()
	if err != nil {
		return nil, err
	}
	if end, err := t.endOffset(); err != nil || end != jsonRecords {
		return nil, fmt.Errorf("topic %s has %d of %d records (error: %v)", t.name, end, jsonRecords, err)
	}
	return []metric{{"server CPU ms", ms(u.server)}, {"steal %", valueOf(u.common(), "steal %")}}, remove()
}

// endOffset returns that of partition 0.
func (t *topic) endOffset() (int64, error) {
	c, err := dial(t.leaders[0], suiteTimeout)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	r, err := c.call(&kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: t.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}},
	}}})
	if err != nil {
		return 0, err
	}
	p := r.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}
