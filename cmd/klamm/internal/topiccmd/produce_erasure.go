package topiccmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// parseErasure checks the flags beside --erase-keys.
func (f *produceFlags) parseErasure(cmd *cobra.Command) error {
	if !f.eraseKeys {
		return nil
	}
	given, excluded := cmd.Flags().Changed, []string{"repartition", "partition", "key", "key-separator", "tombstones", "file", "delimiter"}
	if f.encode || (f.input != "json" && given("input")) || slices.ContainsFunc(excluded, given) {
		return cli.Usagef("--erase-keys takes the bytes and the partition of each key from the output of klamm topic consume --json, " +
			"so it excludes the flags for other input, for partitions and for encoding")
	}
	f.input, f.resetTimestamps = "json", true
	return nil
}

// eraser turns the records of a topic into tombstones for their keys.
type eraser struct {
	topic string
	// last is the latest tombstone. A search often finds one key many times.
	last admin.Record
}

func (e *eraser) erase(r *admin.Record) (isNeeded bool, _ error) {
	switch {
	case r.Key == nil || r.Partition < 0:
		return false, errors.New(`--erase-keys needs the "partition" of a record, and a "key" that is not null`)
	case r.Topic != "" && r.Topic != e.topic:
		return false, fmt.Errorf("the record is of the topic %.250q, so its key cannot be erased in %s", r.Topic, e.topic)
	case r.Partition == e.last.Partition && e.last.Key != nil && bytes.Equal(r.Key, e.last.Key):
		return false, nil
	}
	*r = decode.Tombstone(*r)
	e.last = *r
	return true, nil
}

// warnUnlessCompacted does not refuse the tombstones, because a consumer may delete its own copy by them.
func warnUnlessCompacted(ctx context.Context, cmd *cobra.Command, c *admin.Client, topic string) {
	configs, _ := c.Configs(ctx, admin.TopicResource(topic)) // The principal may lack the permission.
	for _, e := range configs {
		if e.Name == "cleanup.policy" && e.Value != nil && !strings.Contains(*e.Value, "compact") {
			cli.Warnf(cmd, "%s is not compacted, so the values of the keys stay until retention deletes them", topic)
		}
	}
}
