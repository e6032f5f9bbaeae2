package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol"
)

// RemotePartition is a tiered partition as its leader sees it. Unknown numbers are -1.
type RemotePartition = remotereport.Partition

// RemoteStatus is the state of tiered storage and of the backup.
type RemoteStatus struct {
	// StoreID names the cluster's folder in the bucket. It is empty until the first topic is tiered or the backup starts.
	StoreID string `json:"storeId"`
	// URLs has klamm.remote.url of each broker that has one.
	URLs       map[int32]string  `json:"urls"`
	Partitions []RemotePartition `json:"partitions"` // sorted
	// HiddenTopics counts the tiered topics that the principal may not describe.
	HiddenTopics int `json:"hiddenTopics"`
	// Problems are the entries of Health that concern tiered storage.
	Problems []Problem `json:"problems"`
	// Missing names the brokers that did not respond.
	Missing []string `json:"missing"`
	// Backup is nil if no broker reports one.
	Backup   *remotereport.Backup `json:"backup,omitempty"`
	Restores []RestoredTopic      `json:"restores,omitempty"`
}

// RemoteStatus describes the given tiered or restored topics, or all. It needs Describe on the cluster.
func (c *Client) RemoteStatus(ctx context.Context, topics ...string) (*RemoteStatus, error) {
	usage, err := c.DiskUsage(ctx, topics...)
	switch {
	case err != nil:
		return nil, err
	case len(usage.remote) == 0 && len(usage.Problems) > 0:
		return nil, fmt.Errorf("no broker has described tiered storage: %s", strings.Join(usage.Problems, "; "))
	case len(usage.remote) == 0:
		return nil, ErrNoRemoteStorage
	}
	status := &RemoteStatus{URLs: make(map[int32]string), Partitions: []RemotePartition{}, Problems: []Problem{}, Missing: usage.Problems}
	for _, r := range usage.remote {
		status.StoreID, status.URLs[r.Broker], status.HiddenTopics = cmp.Or(status.StoreID, r.StoreID), r.URL, max(status.HiddenTopics, r.HiddenTopics)
		if r.Backup != nil && (status.Backup == nil || r.Backup.NewestMs > status.Backup.NewestMs) {
			status.Backup = r.Backup
		}
		for _, p := range r.Problems {
			p.Help = p.Kind.Help()
			status.Problems = append(status.Problems, p)
		}
	}
	status.Restores = restoredTopics(usage.remote)
	partitions := usage.remotePartitions()
	for _, key := range slices.SortedFunc(maps.Keys(partitions), topicIndex.compare) {
		status.Partitions = append(status.Partitions, partitions[key])
	}
	for _, name := range topics {
		if _, ok := partitions[topicIndex{name, 0}]; !ok && !slices.ContainsFunc(status.Restores, func(r RestoredTopic) bool { return r.Topic == name }) {
			return nil, fmt.Errorf("topic %q %w", name, errNotTiered)
		}
	}
	return status, nil
}

// ErrNoRemoteStorage is the error of RemoteStatus for a cluster in which no broker has a bucket.
var ErrNoRemoteStorage = errors.New("no broker has klamm's tiered storage; it needs remote.log.storage.system.enable=true and klamm.remote.url (docs/operate/backup.md#give-the-brokers-a-bucket)")

var errNotTiered = errors.New("is not tiered; that needs remote.storage.enable=true")

// remotePartitions returns every tiered partition, as its newest leader has described it.
func (u *DiskUsage) remotePartitions() map[topicIndex]RemotePartition {
	all := make(map[topicIndex]RemotePartition)
	add := func(p RemotePartition) {
		key := topicIndex{p.Topic, p.Partition}
		if other, ok := all[key]; !ok || p.LeaderEpoch > other.LeaderEpoch {
			all[key] = p
		}
	}
	for _, r := range u.remote {
		for _, t := range r.Topics {
			for _, index := range t.Partitions {
				add(t.Unknown(index))
			}
		}
		for _, p := range r.Partitions {
			add(p)
		}
	}
	return all
}

// RemoteBytes returns the size of each tiered partition in remote storage, or -1 if that is unknown.
func (u *DiskUsage) RemoteBytes() map[protocol.TopicPartition]int64 {
	sizes := make(map[protocol.TopicPartition]int64)
	for _, p := range u.remotePartitions() {
		sizes[protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p.RemoteBytes
	}
	return sizes
}

// remoteTopicBytes sums RemoteBytes by topic. A sum with an unknown part is unknown.
func (u *DiskUsage) remoteTopicBytes() map[string]int64 {
	sums := make(map[string]int64)
	for tp, size := range u.RemoteBytes() {
		if size < 0 || sums[tp.Topic] < 0 {
			sums[tp.Topic] = -1
		} else {
			sums[tp.Topic] += size
		}
	}
	return sums
}

// remoteSize returns nil for what is not tiered.
func remoteSize[K comparable](sizes map[K]int64, key K) *int64 {
	if size, ok := sizes[key]; ok {
		return &size
	}
	return nil
}
