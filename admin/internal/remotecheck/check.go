// Package remotecheck compares a partition's objects with its manifest, and the manifest with the
// leader's log.
//
// The cluster keeps running, so the order of reads matters. A broker deletes local records only
// after the commit, so the local start offset is read before the manifest. Retention deletes
// objects last, so a fault counts only if the manifest and the leader still need it afterwards.
package remotecheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol"
)

// Result describes one partition.
type Result struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Segments  int     `json:"segments"`
	Bytes     int64   `json:"bytes"`
	Faults    []Fault `json:"faults"`
	// Error says why the check is incomplete.
	Error string `json:"error,omitempty"`
}

// Fault is a range of offsets, up to To (exclusive), that cannot be read from the bucket.
type Fault struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Key is the missing or damaged object. It is empty if no manifest lists the offsets.
	Key     string `json:"key,omitempty"`
	Message string `json:"message"`
}

// Checker checks the partitions of one cluster.
type Checker struct {
	Cluster remote.Cluster
	// CRC makes it download the objects. Otherwise it checks their sizes.
	CRC bool
	// Describe returns the current state of a partition, or nil if it is deleted or no longer tiered.
	Describe func(context.Context, remotereport.Partition) (*remotereport.Partition, error)
}

var errNoLeader = errors.New("no leader has described it, so the bucket was not compared with the local log")

// Check verifies a partition that was described before the call.
func (c Checker) Check(ctx context.Context, p remotereport.Partition) Result {
	r := Result{Topic: p.Topic, Partition: p.Partition, Faults: []Fault{}}
	if err := c.check(ctx, p, &r); err != nil {
		r.Error = err.Error()
	}
	return r
}

func (c Checker) check(ctx context.Context, p remotereport.Partition, r *Result) error {
	id, err := protocol.ParseUUID(p.TopicID)
	if err != nil {
		return err
	}
	folder := c.Cluster.Partition(id, p.Partition)
	m, err := load(ctx, folder)
	if err != nil {
		return err
	}
	r.Segments, r.Bytes = len(m.Segments), m.Bytes()
	faults, incomplete := c.checkObjects(ctx, folder, slices.Concat(m.Segments, m.Abandoned))
	if end := max(m.End, m.Released, p.LogStartOffset); end < p.LocalStartOffset {
		faults = append(faults, Fault{From: end, To: p.LocalStartOffset, Message: fmt.Sprintf("they are neither on broker %d nor in a manifest below %s", p.Leader, folder.Prefix)})
	}
	if len(faults) > 0 {
		faults, err = c.confirm(ctx, folder, p, faults)
		r.Faults = append(r.Faults, faults...)
	}
	if p.Leader < 0 {
		err = cmp.Or(err, errNoLeader)
	}
	return cmp.Or(incomplete, err)
}

// confirm drops the faults whose records have expired or were uploaded again during the check.
func (c Checker) confirm(ctx context.Context, folder remote.Partition, p remotereport.Partition, faults []Fault) (confirmed []Fault, _ error) {
	m, err := load(ctx, folder)
	if err != nil {
		return nil, err
	}
	now, err := c.Describe(ctx, p)
	if now == nil {
		return nil, err
	}
	needed := m.Names()
	for _, f := range faults {
		// A manifest that has vanished is no evidence that an object was replaced.
		replaced := f.Key != "" && m.End >= f.To && !needed[f.Key[len(folder.Prefix):]]
		if f.From = max(f.From, now.LogStartOffset, m.LogStartOffset); f.From < f.To && !replaced {
			confirmed = append(confirmed, f)
		}
	}
	return confirmed, nil
}

// load returns the newest manifest, or an empty one. The leader can collect it after the listing,
// so every error is retried.
func load(ctx context.Context, folder remote.Partition) (*remote.Manifest, error) {
	var head remote.Head
	err := retry(ctx, func(error) bool { return false }, func() (err error) {
		head, err = folder.Load(ctx, nil)
		return err
	})
	return cmp.Or(head.Manifest, &remote.Manifest{}), err
}

// checkObjects returns the faults up to the first error that says nothing about an object.
func (c Checker) checkObjects(ctx context.Context, folder remote.Partition, segments []remote.Segment) (faults []Fault, _ error) {
	sizes := make(map[string]int64)
	err := retry(ctx, remote.IsLost, func() error {
		objects, err := folder.Store.List(ctx, objectstore.Query{Prefix: folder.Prefix})
		for _, o := range objects {
			sizes[o.Key] = o.Size
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, s := range segments {
		keys := [...]string{folder.Prefix + s.LogName(), folder.Prefix + s.MetaName()}
		logErr := checkSize(sizes, keys[0], sizes[keys[0]] == s.Bytes)
		metaErr := checkSize(sizes, keys[1], sizes[keys[1]] > s.IndexBytes)
		var index *remote.Index
		if c.CRC && metaErr == nil {
			index, metaErr = readMeta(ctx, folder, s)
		}
		if index != nil && logErr == nil {
			logErr = readLog(ctx, folder, s, index)
		}
		for i, err := range []error{logErr, metaErr} {
			if remote.IsLost(err) {
				faults = append(faults, Fault{s.Base, s.End, keys[i], err.Error()})
			} else if err != nil {
				return faults, err
			}
		}
	}
	return faults, nil
}

func checkSize(sizes map[string]int64, key string, fits bool) error {
	switch size, ok := sizes[key]; {
	case !ok:
		return fmt.Errorf("%s: %w", key, objectstore.ErrNotFound)
	case !fits:
		return fmt.Errorf("%s: %w: its size of %d bytes is wrong", key, remote.ErrDamaged, size)
	}
	return nil
}

// readMeta returns an intact index even if the producer snapshot is damaged.
func readMeta(ctx context.Context, folder remote.Partition, s remote.Segment) (index *remote.Index, err error) {
	err = retry(ctx, remote.IsLost, func() error {
		x, err := folder.ReadIndex(ctx, s)
		if err == nil {
			index = x
			_, err = folder.ReadProducers(ctx, s)
		}
		return err
	})
	return index, err
}

func readLog(ctx context.Context, folder remote.Partition, s remote.Segment, index *remote.Index) error {
	var block []byte
	buffer := func(size int64) []byte {
		block = slices.Grow(block, int(size))
		return block[:size]
	}
	return retry(ctx, remote.IsLost, func() error { return folder.ReadBlocks(ctx, s, index.Blocks, buffer, func(int, []byte) {}) })
}

const attempts, retryPause = 3, 200 * time.Millisecond

func retry(ctx context.Context, isFinal func(error) bool, request func() error) error {
	for attempt := 1; ; attempt++ {
		if err := request(); err == nil || isFinal(err) || attempt == attempts || !wait.Sleep(ctx, retryPause) {
			return err
		}
	}
}
