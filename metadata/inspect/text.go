package inspect

import (
	"bufio"
	"fmt"
	"strconv"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol/batch"
)

// textPrinter prints the lines of Kafka's DumpLogSegments.
type textPrinter struct {
	out   *bufio.Writer
	begun bool
	line  []byte
}

func (p *textPrinter) begin(of *part) {
	if p.begun {
		fmt.Fprintln(p.out)
	}
	p.begun = true
	fmt.Fprintf(p.out, "Dumping %s\n", of.path)
	if id, ok := of.checkpointID(); ok {
		fmt.Fprintf(p.out, "Snapshot end offset: %d, epoch: %d\n", id.Offset, id.Epoch)
	} else if isSegment(of.path) {
		fmt.Fprintf(p.out, "Log starting offset: %d\n", baseOf(of.path))
	}
}

func (p *textPrinter) end() {}

func (p *textPrinter) batch(b batch.Batch, position int64) {
	fmt.Fprintf(p.out, "baseOffset: %d lastOffset: %d count: %d baseSequence: %d lastSequence: %d "+
		"producerId: %d producerEpoch: %d partitionLeaderEpoch: %d isTransactional: %t isControl: %t "+
		"deleteHorizonMs: OptionalLong.empty position: %d %s: %d size: %d magic: %d compresscodec: %s crc: %d isvalid: true\n",
		b.BaseOffset(), b.LastOffset(), b.RecordCount(), b.BaseSequence(), b.LastSequence(),
		b.ProducerID(), b.ProducerEpoch(), b.LeaderEpoch(), b.IsTransactional(), b.IsControl(),
		position, timeName(b), b.MaxTimestamp(), b.Size(), b.Magic(), codecName(b.Codec()), b.CRC())
}

// record avoids package fmt, which allocates for every line.
func (p *textPrinter) record(b batch.Batch, e record.Entry) {
	keySize := "-1"
	if e.Control != nil {
		keySize = "4"
	}
	line := strconv.AppendInt(append(p.line[:0], "| offset: "...), e.Offset, 10)
	line = append(append(line, ' '), timeName(b)...)
	line = strconv.AppendInt(append(line, ": "...), e.TimestampMs, 10)
	line = append(append(line, " keySize: "...), keySize...)
	line = strconv.AppendInt(append(line, " valueSize: "...), int64(e.Size), 10)
	line = append(line, " sequence: -1 headerKeys: [] "...)
	switch c := e.Control.(type) {
	case nil:
		line = record.AppendJSON(append(line, "payload: "...), e.Record, e.Version)
	case *record.LeaderChange:
		line = record.AppendControlJSON(append(line, "LeaderChange: "...), c)
	default:
		line = record.AppendControlJSON(append(line, record.ControlName(c)+" "...), c)
	}
	p.line = append(line, '\n')
	_, _ = p.out.Write(p.line) // Flush returns the error
}

func (p *textPrinter) trouble(_ int64, err error) { fmt.Fprintf(p.out, "| error: %v\n", err) }

func timeName(b batch.Batch) string {
	if b.IsAppendTime() {
		return "LogAppendTime"
	}
	return "CreateTime"
}

func codecName(c batch.Codec) string {
	switch c {
	case batch.CodecNone:
		return "none"
	case batch.CodecGzip:
		return "gzip"
	case batch.CodecSnappy:
		return "snappy"
	case batch.CodecLZ4:
		return "lz4"
	case batch.CodecZstd:
		return "zstd"
	}
	return fmt.Sprintf("unknown (%d)", c)
}
