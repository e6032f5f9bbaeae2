// Package metadatapage defines how a client reads a broker's copy of the metadata log.
//
// A DescribeCluster request carries a Request in a tagged field, which Kafka ignores, so that
// a broker advertises only Kafka's APIs. The response has a Page in the same field. Both are
// JSON, except for the page's record batches, which have a field of their own.
package metadatapage

import (
	"github.com/klamm/klamm/internal/wire"
)

// Call reads one page.
var Call = wire.Call[Request, Page]{
	Route:       wire.ReadMetadataLog,
	BinaryField: func(p *Page) *[]byte { return &p.Batches },
	BinaryTag:   wire.PageBatches,
}

// Permissions names what Call needs, for help texts that are constants.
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
