package point

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
)

// Metadata is a checkpoint in Kafka's format. Points with equal metadata share one.
type Metadata struct {
	Range
	// Offset is that of the last record in the checkpoint.
	Offset int64                    `json:"offset"`
	Epoch  protocol.ControllerEpoch `json:"epoch"`
	// Omitted names the secrets that the checkpoint lacks.
	Omitted []string `json:"omitted,omitempty"`
}

// WriteMetadata stores an image without its passwords and delegation tokens.
func (b Backup) WriteMetadata(ctx context.Context, name Object, img *metadata.Image) (Metadata, error) {
	m := Metadata{Offset: img.Offset(), Epoch: img.Epoch()}
	var out bytes.Buffer
	var tokens int
	_, err := snapshot.Encode(&out, img.Epoch(), snapshot.Header{LastTimestampMs: img.TimestampMs()}, func(yield func(record.Record) bool) {
		for rec := range img.Records() {
			if _, isToken := rec.(*record.DelegationToken); isToken {
				tokens++
			} else if c, isConfig := rec.(*record.Config); isConfig && metadata.Redacted(rec) != rec {
				m.Omitted = append(m.Omitted, fmt.Sprintf("%s of broker %s", c.Name, cmp.Or(c.ResourceName, "<default>")))
			} else if !yield(rec) {
				return
			}
		}
	})
	if tokens > 0 {
		m.Omitted = append(m.Omitted, fmt.Sprintf("delegation tokens (%d)", tokens))
	}
	if err == nil {
		m.Range, err = b.put(ctx, name, out.Bytes())
	}
	return m, err
}

// Checkpoint downloads the metadata of a point.
func (b Backup) Checkpoint(ctx context.Context, p *Point) ([]byte, error) {
	return b.readAll(ctx, p.Metadata.Range)
}

// Image returns the metadata of a point.
func (b Backup) Image(ctx context.Context, p *Point) (*metadata.Image, error) {
	data, err := b.Checkpoint(ctx, p)
	if err != nil {
		return nil, err
	}
	delta := metadata.NewDelta(metadata.Empty())
	header, err := snapshot.Decode(bytes.NewReader(data), delta.Replay)
	if err != nil {
		return nil, invalid(b.DataKey(p.Metadata.Object), err)
	}
	return delta.Apply(p.Metadata.Offset, p.Metadata.Epoch, header.LastTimestampMs), nil
}
