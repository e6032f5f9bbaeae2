//go:build integration

package replication

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol/batch"
)

// checkInherited gives broker 1 a segment as Kafka could have left it, and reads it with
// read_committed before and after a move to broker 2.
func checkInherited(t *testing.T, segment []byte, want ...string) {
	w := start(t)
	w.CreateOn("t", []int32{1})
	w.Produce("t", "replaced")
	n := w.Node(1)
	n.Kill()
	check.WriteFile(t, n.Data("t-0", "00000000000000000000.log"), segment)
	n.Restart()
	w.Produce("t", "end")
	read := func() {
		t.Helper()
		client := w.NewClient(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		defer client.Close()
		var got []string
		for ctx := w.Within(); !slices.Contains(got, "end") && ctx.Err() == nil; {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		}
		if !slices.Equal(got, append(want, "end")) {
			t.Fatalf("read %q, want %q and the end", got, want)
		}
	}
	read()
	w.Move("t", []int32{1, 2})
	w.AwaitISR("t", 1, 2)
	harness.MustRun(t, "replicas", "verify", "t", "--bootstrap-server", n.Address)
	w.Move("t", []int32{2})
	w.AwaitISR("t", 2)
	read()
}

func TestInheritedLegacyMessages(t *testing.T) {
	t.Parallel()
	seal := func(message []byte) []byte {
		binary.BigEndian.PutUint32(message[8:], uint32(len(message)-12))
		binary.BigEndian.PutUint32(message[12:], crc32.ChecksumIEEE(message[16:]))
		return message
	}
	v1 := func(offset int64, codec batch.Codec, value []byte) []byte {
		m := kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: int8(codec), Timestamp: time.Now().UnixMilli(), Value: value}
		return seal(m.AppendTo(nil))
	}
	inner, err := batch.Compress(batch.CodecGzip, 1, nil, append(v1(0, batch.CodecNone, []byte("c")), v1(1, batch.CodecNone, []byte("d"))...))
	check.NoError(t, err)
	v0 := kmsg.MessageV0{Value: []byte("a")}
	checkInherited(t, slices.Concat(seal(v0.AppendTo(nil)), v1(1, batch.CodecNone, []byte("b")), v1(3, batch.CodecGzip, inner)), "a", "b", "c", "d")
}

func TestInheritedAbortedTransaction(t *testing.T) {
	t.Parallel()
	commit, abort := batch.Record{Key: []byte{0, 0, 0, 1}, Value: make([]byte, 6)}, batch.Record{Key: make([]byte, 4), Value: make([]byte, 6)}
	var segment []byte
	for i, r := range []batch.Record{{Value: []byte("a")}, commit, {Value: []byte("aborted")}, abort, {Value: []byte("b")}, commit} {
		builder := batch.NewBuilder(batch.Options{
			BaseOffset: int64(i), Transactional: true, Control: r.Key != nil,
			Producer: &batch.Producer{ID: 777, BaseSequence: int32(i / 2)},
		})
		r.Timestamp = time.Now().UnixMilli()
		builder.Append(r)
		b, err := builder.Build()
		check.NoError(t, err)
		segment = append(segment, b...)
	}
	checkInherited(t, segment, "a", "b")
}
