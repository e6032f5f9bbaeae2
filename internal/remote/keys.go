package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
)

// Cluster is the part of a bucket that belongs to one cluster.
type Cluster struct {
	Store objectstore.Store
	ID    protocol.UUID // the store ID
	// Source has the other stores, from which topics are restored. If it is nil, Store has them.
	Source objectstore.Store
}

// MarkerKey names the object by which brokers recognize their cluster's bucket.
func (c Cluster) MarkerKey() string { return c.ID.String() + "/store" }

// DeletedKey names the object that releases a topic's objects.
func (c Cluster) DeletedKey(topic protocol.UUID) string {
	return fmt.Sprintf("%s/deleted/%s", c.ID, topic)
}

// TopicPrefix returns the beginning of all keys of a topic.
func (c Cluster) TopicPrefix(topic protocol.UUID) string {
	return fmt.Sprintf("%s/topics/%s/", c.ID, topic)
}

// Topics returns the topics that have objects.
func (c Cluster) Topics(ctx context.Context) (map[protocol.UUID]bool, error) {
	topics := make(map[protocol.UUID]bool)
	return topics, c.listIDs(ctx, "/topics/", func(id protocol.UUID, _ time.Time) { topics[id] = true })
}

// DeletedTopics returns when each topic was marked as deleted.
func (c Cluster) DeletedTopics(ctx context.Context) (map[protocol.UUID]time.Time, error) {
	deleted := make(map[protocol.UUID]time.Time)
	return deleted, c.listIDs(ctx, "/deleted/", func(id protocol.UUID, at time.Time) { deleted[id] = at })
}

func (c Cluster) listIDs(ctx context.Context, folder string, each func(protocol.UUID, time.Time)) error {
	prefix := c.ID.String() + folder
	objects, err := c.Store.List(ctx, objectstore.Query{Prefix: prefix, Folders: true})
	for _, o := range objects {
		if id, err := protocol.ParseUUID(strings.TrimSuffix(strings.TrimPrefix(o.Key, prefix), "/")); err == nil {
			each(id, o.Modified)
		}
	}
	return err
}

// Partition is the folder of one partition.
type Partition struct {
	Store  objectstore.Store
	Prefix string
	Source objectstore.Store // as in Cluster
}

// Partition returns the folder of a partition.
func (c Cluster) Partition(topic protocol.UUID, index int32) Partition {
	return Partition{c.Store, fmt.Sprintf("%s%d/", c.TopicPrefix(topic), index), c.Source}
}

// ErrDamaged marks an object whose content is invalid.
var ErrDamaged = errors.New("the object is damaged")

// IsLost reports whether an object is missing or damaged, so that a retry is unlikely to help.
func IsLost(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, objectstore.ErrNotFound)
}

// read passes a range of an object to parse.
func (p Partition) read(ctx context.Context, name string, position, length int64, parse func([]byte) error) error {
	data, err := Download(ctx, p.Store, p.Prefix+name, position, length)
	if err != nil {
		return err
	}
	if err := parse(data); err != nil {
		return p.failed(name, fmt.Errorf("%w: %w", ErrDamaged, err))
	}
	return nil
}

func (p Partition) failed(name string, err error) error { return WithKey(p.Prefix+name, err) }

func (p Partition) put(ctx context.Context, name string, body objectstore.Body) error {
	return p.failed(name, p.Store.Put(ctx, p.Prefix+name, body))
}

// ID orders the manifests of a partition, and separately its uploads.
type ID struct {
	Epoch protocol.LeaderEpoch `json:"epoch"`
	N     int64                `json:"n"`
}

// Before reports whether id is the older one.
func (id ID) Before(other ID) bool {
	return cmp.Or(cmp.Compare(id.Epoch, other.Epoch), cmp.Compare(id.N, other.N)) < 0
}

const (
	manifestFolder = "manifests/"
	countdown      = 9_999_999_999
)

func (id ID) isFence() bool { return id.N == 0 }

// ManifestName returns the key of a manifest within its partition.
func (id ID) ManifestName() string {
	return fmt.Sprintf(manifestFolder+"%010d-%010d.json", countdown-int64(id.Epoch), countdown-id.N)
}

func parseManifestName(name string) (ID, bool) {
	var e, s int64
	_, err := fmt.Sscanf(name, manifestFolder+"%d-%d.json", &e, &s)
	id := ID{protocol.LeaderEpoch(countdown - e), countdown - s}
	return id, err == nil && id.Epoch >= 0 && id.N >= 0 && id.ManifestName() == name
}

func (id ID) objectName(base int64, kind string) string {
	return fmt.Sprintf("%020d.%d-%d.%s", base, id.Epoch, id.N, kind)
}

func parseObjectName(name string) (id ID, ok bool) {
	var base int64
	var kind string
	_, err := fmt.Sscanf(name, "%d.%d-%d.%s", &base, &id.Epoch, &id.N, &kind)
	return id, err == nil && id.objectName(base, kind) == name && (kind == "log" || kind == "meta" || kind == "page")
}
