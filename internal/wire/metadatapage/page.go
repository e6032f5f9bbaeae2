// Package metadatapage defines how a client reads a broker's copy of the metadata log.
//
// A DescribeCluster request carries a Request in a tagged field, which Kafka ignores, so that
// a broker advertises only Kafka's APIs. The response has a Page in the same field. Both are
// JSON, except for the page's record batches, which have a field of their own.
package metadatapage

import (
	"encoding/json"

	"github.com/klamm/klamm/internal/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Permissions names what a client needs in order to read pages.
const Permissions = "Describe and DescribeConfigs on the cluster, on all topics and on all groups"

// Checkpoint identifies a snapshot of the log.
type Checkpoint struct {
	Offset int64 `json:"offset"` // exclusive
	Epoch  int32 `json:"epoch"`
}

// Request asks for the batches from an offset on, or for the extent of the log.
type Request struct {
	// Checkpoint, if set, is read in place of the log. Its offsets count from 0.
	Checkpoint *Checkpoint `json:"checkpoint,omitempty"`
	// Offset is nil to ask for the extent.
	Offset *int64 `json:"offset,omitempty"`
}

// Page is the response to a Request.
type Page struct {
	// Start and End (exclusive) bound the committed log. They and Checkpoints, oldest first,
	// are the extent.
	Start       int64        `json:"start,omitempty"`
	End         int64        `json:"end,omitempty"`
	Checkpoints []Checkpoint `json:"checkpoints,omitempty"`
	// Batches are whole record batches without secrets. They are empty at the end.
	Batches []byte `json:"-"`
}

// Attach adds the request to the tags of a DescribeCluster request.
func (r Request) Attach(tags *kmsg.Tags) { attach(tags, r) }

// Attach adds the page to the tags of a DescribeCluster response.
func (p *Page) Attach(tags *kmsg.Tags) {
	attach(tags, p)
	wire.PageBatches.Set(tags, p.Batches)
}

func attach(tags *kmsg.Tags, value any) {
	text, _ := json.Marshal(value) // numbers always marshal
	wire.Page.Set(tags, text)
}

// ReadRequest returns the request in the tags, or nil if they have none.
func ReadRequest(tags *kmsg.Tags) (*Request, error) { return read[Request](tags) }

// ReadPage returns the page in the tags, or nil if they have none.
func ReadPage(tags *kmsg.Tags) (*Page, error) {
	p, err := read[Page](tags)
	if p != nil {
		p.Batches = wire.PageBatches.Value(tags)
	}
	return p, err
}

func read[T Request | Page](tags *kmsg.Tags) (*T, error) {
	text, ok := wire.Page.Lookup(tags)
	if !ok {
		return nil, nil
	}
	value := new(T)
	return value, json.Unmarshal(text, value)
}
