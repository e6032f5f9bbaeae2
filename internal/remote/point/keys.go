package point

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
)

// Backup is the backup in a cluster's part of a bucket.
type Backup struct{ remote.Cluster }

// ID is the name of a point. Its zero value means none.
type ID struct {
	TimeMs     int64           `json:"timeMs"`
	PreviousMs int64           `json:"previousMs"`
	Broker     protocol.NodeID `json:"broker"`
	// Atomic is set if the point holds each transaction wholly or not at all, and no committed offset
	// without its records.
	Atomic bool `json:"atomic"`
}

const (
	countdown   = 9_999_999_999_999
	pointSuffix = ".json.gz"
)

// Time returns a time before which all committed records are in an atomic point.
func (id ID) Time() time.Time { return time.UnixMilli(id.TimeMs).UTC() }

func (id ID) String() string {
	kind := "partial"
	if id.Atomic {
		kind = "atomic"
	}
	return fmt.Sprintf("%013d-%d-%d.%s", countdown-id.TimeMs, id.PreviousMs, id.Broker, kind)
}

// ParseID reads what ID.String returns.
func ParseID(name string) (id ID, _ error) {
	var kind string
	_, err := fmt.Sscanf(name, "%d-%d-%d.%s", &id.TimeMs, &id.PreviousMs, &id.Broker, &kind)
	if id.TimeMs, id.Atomic = countdown-id.TimeMs, kind == "atomic"; err != nil || id.PreviousMs < 0 || id.TimeMs <= id.PreviousMs || id.String() != name {
		return ID{}, fmt.Errorf("%q is not the name of a recovery point", name)
	}
	return id, nil
}

// Object is the name of a data object.
type Object string

// NewObject names a broker's upload for the point of a time.
func NewObject(timeMs int64, epoch protocol.BrokerEpoch, n int64) Object {
	return Object(fmt.Sprintf("%013d-%d-%d", timeMs, epoch, n))
}

// TimeMs returns the time in the name, or −1 if NewObject has not made that name.
func (o Object) TimeMs() int64 {
	first, rest, _ := strings.Cut(string(o), "-")
	ms, err := strconv.ParseInt(first, 10, 64)
	if err != nil || len(first) != 13 || !strings.Contains(rest, "-") || strings.Trim(rest, "-0123456789") != "" {
		return -1
	}
	return ms
}

func (b Backup) folder(name string) string { return b.ID.String() + "/backup/" + name + "/" }

// Key returns the key of a point.
func (b Backup) Key(id ID) string { return b.folder("points") + id.String() + pointSuffix }

// DataKey returns the key of a data object.
func (b Backup) DataKey(o Object) string { return b.folder("data") + string(o) }

// SuspectKey names the object with which an operator asks the brokers to check a data object.
func (b Backup) SuspectKey(o Object) string { return b.folder("suspect") + string(o) }

// Suspects returns the data objects that have a SuspectKey.
func (b Backup) Suspects(ctx context.Context) (all []Object, _ error) {
	prefix := b.folder("suspect")
	objects, err := b.Store.List(ctx, objectstore.Query{Prefix: prefix})
	for _, o := range objects {
		all = append(all, Object(o.Key[len(prefix):]))
	}
	return all, err
}

// ReleasedKey names the object that ends the holds of a point, or accepts the Loss that ends with it.
func (b Backup) ReleasedKey(pointMs int64) string {
	return fmt.Sprintf("%s%013d", b.folder("released"), pointMs)
}

// Listed is a point in a listing.
type Listed struct {
	ID
	// Written is by the store's clock.
	Written time.Time
	Bytes   int64
}

// Points lists all points, the newest first.
func (b Backup) Points(ctx context.Context) ([]Listed, error) { return b.points(ctx, 0) }

func (b Backup) points(ctx context.Context, limit int) (all []Listed, _ error) {
	prefix := b.folder("points")
	objects, err := b.Store.List(ctx, objectstore.Query{Prefix: prefix, Limit: limit})
	for _, o := range objects {
		if id, err := ParseID(strings.TrimSuffix(o.Key[len(prefix):], pointSuffix)); err == nil && b.Key(id) == o.Key {
			all = append(all, Listed{id, o.Modified, o.Size})
		}
	}
	return all, err
}

// Objects returns the sizes of all data objects. An archived one cannot be read, and so has the size 0.
func (b Backup) Objects(ctx context.Context) (map[Object]int64, error) {
	prefix := b.folder("data")
	objects, err := b.Store.List(ctx, objectstore.Query{Prefix: prefix})
	sizes := make(map[Object]int64, len(objects))
	for _, o := range objects {
		if name := Object(o.Key[len(prefix):]); name.TimeMs() >= 0 {
			sizes[name] = o.Size
			if o.Archived {
				sizes[name] = 0
			}
		}
	}
	return sizes, err
}

// Released lists the objects that end holds.
func (b Backup) Released(ctx context.Context) ([]objectstore.Object, error) {
	return b.Store.List(ctx, objectstore.Query{Prefix: b.folder("released")})
}
