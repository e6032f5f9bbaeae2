// Package remotecheck compares a partition's objects with its manifest, and the manifest with the
// leader's log. It also checks the objects of recovery points.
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

	"github.com/klamm/klamm/internal/remote"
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
	faults, incomplete := (&objects{crc: c.CRC}).checkSegments(ctx, folder, slices.Concat(m.Segments, m.Abandoned))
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
	needed := make(map[string]bool)
	for _, s := range slices.Concat(m.Segments, m.Abandoned) {
		for _, key := range keysOf(folder, s) {
			needed[key] = true
		}
	}
	for _, f := range faults {
		// A manifest that has vanished is no evidence that an object was replaced.
		replaced := f.Key != "" && m.End >= f.To && !needed[f.Key]
		if f.From = max(f.From, now.LogStartOffset, m.LogStartOffset); f.From < f.To && !replaced {
			confirmed = append(confirmed, f)
		}
	}
	return confirmed, nil
}

// load returns the newest manifest, or an empty one. The leader can collect it after the listing, so
// a loss counts only if it repeats.
func load(ctx context.Context, folder remote.Partition) (*remote.Manifest, error) {
	const attempts = 3
	head, err := folder.Load(ctx, nil)
	for i := 1; i < attempts && remote.IsLost(err); i++ {
		head, err = folder.Load(ctx, nil)
	}
	return cmp.Or(head.Manifest, &remote.Manifest{}), err
}
