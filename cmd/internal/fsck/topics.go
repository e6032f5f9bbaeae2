package fsck

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/config"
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
	layers := t.image.Layers(t.node, nil)
	layers.Topic = t.image.ConfigsOf(metadata.Resource{Type: metadata.ResourceTopic, Name: tp.Topic})
	values := config.ResolveTopic(layers)
	cfg = storage.DefaultLogConfig()
	cfg.Compaction.Enabled, cfg.IndexIntervalBytes = values.Compact, values.IndexIntervalBytes
	return id, cfg
}
