package fsck

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// topics is what the metadata log says about a node's replicas.
type topics struct {
	node  protocol.NodeID
	image *metadata.Image
}

// loadTopics reads the metadata log in dir, or in other if that is set. Only other has to be
// readable, because the check reports what is wrong in dir.
func loadTopics(dir, other string) (topics, error) {
	own, _ := storage.ReadMetaProperties(vfs.OS(), dir)
	source := cmp.Or(other, dir)
	meta, err := storage.ReadMetaProperties(vfs.OS(), source)
	if err == nil && meta.ClusterID != own.ClusterID {
		err = fmt.Errorf("%s belongs to cluster %q, but %s to %q", source, meta.ClusterID, dir, own.ClusterID)
	}
	t := topics{node: own.NodeID}
	if err == nil {
		t.image, err = inspect.Load(filepath.Join(source, metadataDir), inspect.At{})
	}
	if err != nil && other == "" {
		t.image, err = metadata.Empty(), nil
	}
	return t, err
}

// describe returns a replica's settings, and its topic ID if it is assigned to the node.
func (t topics) describe(tp protocol.TopicPartition) (id protocol.UUID, cfg storage.LogConfig) {
	if topic, ok := t.image.Topic(tp.Topic); ok {
		if p, ok := topic.Partition(tp.Partition); ok && slices.Contains(p.Replicas, t.node) {
			id = topic.ID
		}
	}
	setting := func(key string) string {
		own, _ := t.image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: tp.Topic}, key)
		shared, _ := t.image.Config(metadata.Resource{Type: metadata.ResourceBroker}, "log."+key)
		return cmp.Or(own, shared)
	}
	cfg = storage.DefaultLogConfig()
	cfg.Compaction.Enabled = strings.Contains(setting("cleanup.policy"), "compact")
	if interval, err := strconv.ParseInt(setting("index.interval.bytes"), 10, 32); err == nil {
		cfg.IndexIntervalBytes = int32(interval)
	}
	return id, cfg
}
