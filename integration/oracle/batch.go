package main

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// batchSpec is a record batch as a scenario writes it. Pointers are overrides of what the records imply.
type batchSpec struct {
	Magic       int8         `yaml:"magic"`
	Codec       string       `yaml:"codec"`
	Pid         int64        `yaml:"pid"`
	Epoch       int16        `yaml:"epoch"`
	Seq         int32        `yaml:"seq"`
	Txn         bool         `yaml:"txn"`
	Control     bool         `yaml:"control"`
	AppendTime  bool         `yaml:"append-time"`
	Ts          int64        `yaml:"ts"`
	MaxTs       *int64       `yaml:"max-ts"`
	Offset      int64        `yaml:"offset"`
	LeaderEpoch int32        `yaml:"leader-epoch"`
	Attrs       int16        `yaml:"attrs"`      // or-ed into the attributes
	Crc         string       `yaml:"crc"`        // "bad" flips a bit
	Length      int32        `yaml:"length"`     // added to the true length
	Count       *int32       `yaml:"count"`      // number of records claimed
	LastDelta   *int32       `yaml:"last-delta"` // last offset delta claimed
	RecordLen   int32        `yaml:"record-len"` // added to the first record's length
	Raw         *string      `yaml:"raw"`        // hex that stands in place of the records
	Cut         int          `yaml:"cut"`        // bytes dropped from the end of the batch
	Tail        string       `yaml:"tail"`       // hex added after the last record
	Repeat      int          `yaml:"repeat"`     // the records this many times
	Records     []recordSpec `yaml:"records"`
}

type recordSpec struct {
	key, value []byte
	headers    []kmsg.Header
	ts         int64
	delta      *int32
	attrs      int8
}

// UnmarshalYAML reads "value", "key=value" or {key, value, headers, ts, delta, attrs}; ts is relative to the batch.
func (r *recordSpec) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		if n.Tag == "!!null" {
			return nil
		}
		if k, v, ok := strings.Cut(n.Value, "="); ok {
			r.key, r.value = []byte(k), []byte(v)
			return nil
		}
		r.value = []byte(n.Value)
		return nil
	}
	var m struct {
		Key, Value *string
		Size       int
		Headers    []struct {
			Key   string
			Value *string
		}
		Ts    int64
		Delta *int32
		Attrs int8
	}
	if err := n.Decode(&m); err != nil {
		return err
	}
	if m.Key != nil {
		r.key = []byte(*m.Key)
	}
	if m.Value != nil {
		r.value = []byte(*m.Value)
	}
	if m.Size > 0 {
		r.value = []byte(strings.Repeat("x", m.Size))
	}
	for _, h := range m.Headers {
		kh := kmsg.Header{Key: h.Key}
		if h.Value != nil {
			kh.Value = []byte(*h.Value)
		}
		r.headers = append(r.headers, kh)
	}
	r.ts, r.delta, r.attrs = m.Ts, m.Delta, m.Attrs
	return nil
}

// buildBatches turns a YAML node into the bytes of a records field: one batch or a list of them. A plain list of
// records is one batch.
func buildBatches(n *yaml.Node, now int64) ([]byte, error) {
	if n.Kind == yaml.MappingNode {
		return buildBatch(n, now)
	}
	if n.Kind != yaml.SequenceNode {
		return nil, fmt.Errorf("line %d: records are a list or a batch", n.Line)
	}
	isBatches := len(n.Content) > 0
	for _, c := range n.Content {
		isBatches = isBatches && c.Kind == yaml.MappingNode && (child(c, "records") != nil || child(c, "raw") != nil)
	}
	if !isBatches {
		batch := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: "records"}, n}}
		return buildBatch(batch, now)
	}
	var out []byte
	for _, c := range n.Content {
		b, err := buildBatch(c, now)
		if err != nil {
			return nil, err
		}
		out = append(out, b...)
	}
	return out, nil
}

func buildBatch(n *yaml.Node, now int64) ([]byte, error) {
	s := batchSpec{Magic: 2, Pid: -1, Epoch: -1, Seq: -1, Ts: now, LeaderEpoch: -1, Codec: "none"}
	if err := n.Decode(&s); err != nil {
		return nil, err
	}
	if s.Repeat > 1 {
		one := s.Records
		for range s.Repeat - 1 {
			s.Records = append(s.Records, one...)
		}
	}
	codec, err := codecByName(s.Codec)
	if err != nil {
		return nil, err
	}
	if s.Magic < 2 {
		return buildOldMessages(s), nil
	}
	body, maxTs := s.body()
	if s.Raw != nil {
		if body, err = parseHex(*s.Raw); err != nil {
			return nil, err
		}
	}
	tail, err := parseHex(s.Tail)
	if err != nil {
		return nil, err
	}
	if body, err = compress(codec, append(body, tail...)); err != nil {
		return nil, err
	}
	return s.frame(codec, body, maxTs), nil
}

// body encodes the records and says the largest timestamp.
func (s *batchSpec) body() (body []byte, maxTs int64) {
	maxTs = -1
	for i, r := range s.Records {
		rec := kmsg.Record{Attributes: r.attrs, TimestampDelta64: r.ts, OffsetDelta: int32(i), Key: r.key, Value: r.value, Headers: r.headers}
		if r.delta != nil {
			rec.OffsetDelta = *r.delta
		}
		rec.Length = int32(len(rec.AppendTo(nil)) - 1) // the length of a zero varint is 1
		if i == 0 {
			rec.Length += s.RecordLen
		}
		body = rec.AppendTo(body)
		maxTs = max(maxTs, s.Ts+r.ts)
	}
	return body, maxTs
}

func (s *batchSpec) frame(codec int16, body []byte, maxTs int64) []byte {
	attrs := codec | s.Attrs
	for bit, set := range map[int16]bool{1 << 3: s.AppendTime, 1 << 4: s.Txn, 1 << 5: s.Control} {
		if set {
			attrs |= bit
		}
	}
	if s.MaxTs != nil {
		maxTs = *s.MaxTs
	}
	count, last := int32(len(s.Records)), int32(len(s.Records)-1)
	if s.Count != nil {
		count = *s.Count
	}
	if s.LastDelta != nil {
		last = *s.LastDelta
	}
	b := kmsg.RecordBatch{
		FirstOffset: s.Offset, Length: int32(49+len(body)) + s.Length, PartitionLeaderEpoch: s.LeaderEpoch, Magic: s.Magic,
		Attributes: attrs, LastOffsetDelta: last, FirstTimestamp: s.Ts, MaxTimestamp: maxTs,
		ProducerID: s.Pid, ProducerEpoch: s.Epoch, FirstSequence: s.Seq, NumRecords: count, Records: body,
	}
	out := b.AppendTo(nil)
	crc := crc32.Checksum(out[21:], castagnoli)
	if s.Crc == "bad" {
		crc ^= 1
	}
	binary.BigEndian.PutUint32(out[17:], crc)
	return out[:len(out)-min(s.Cut, len(out))]
}

// buildOldMessages writes message sets of magic 0 and 1 (uncompressed).
func buildOldMessages(s batchSpec) []byte {
	var out []byte
	for i, r := range s.Records {
		m := []byte{byte(s.Magic), byte(s.Attrs)}
		if s.Magic == 1 {
			m = binary.BigEndian.AppendUint64(m, uint64(s.Ts+r.ts))
		}
		for _, f := range [][]byte{r.key, r.value} {
			if f == nil {
				m = binary.BigEndian.AppendUint32(m, 0xffffffff)
				continue
			}
			m = append(binary.BigEndian.AppendUint32(m, uint32(len(f))), f...)
		}
		crc := crc32.ChecksumIEEE(m)
		if s.Crc == "bad" {
			crc ^= 1
		}
		out = binary.BigEndian.AppendUint64(out, uint64(int64(i)+s.Offset))
		out = binary.BigEndian.AppendUint32(out, uint32(len(m)+4)+uint32(s.Length))
		out = append(binary.BigEndian.AppendUint32(out, crc), m...)
	}
	return out[:len(out)-min(s.Cut, len(out))]
}
