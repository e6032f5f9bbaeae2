package unsupported

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

const offsetsTopic = "__consumer_offsets"

// eachReplica visits all replicas, also after one of them has failed.
func eachReplica(dirs []string, visit func(storage.ReplicaFiles) error) error {
	var errs []error
	for _, dir := range dirs {
		replicas, err := storage.ListReplicaFiles(dir)
		errs = append(errs, err)
		for _, replica := range replicas {
			errs = append(errs, visit(replica))
		}
	}
	return errors.Join(errs...)
}

// groupTypes maps the key type of a group's metadata record to its protocol.
var groupTypes = map[uint16]string{3: "consumer", 11: "share", 17: "streams"}

// Groups returns the groups of the newer protocols. It reads all of
// __consumer_offsets.
func Groups(dirs []string) ([]Use, error) {
	live := make(map[string]bool)
	err := eachReplica(dirs, func(r storage.ReplicaFiles) error {
		if r.Partition.Topic != offsetsTopic {
			return nil
		}
		return r.EachRecord(func(record batch.Record) error {
			// The key is the type, the length of the group ID, and the ID.
			if len(record.Key) < 4 {
				return nil
			}
			if kind, ok := groupTypes[binary.BigEndian.Uint16(record.Key)]; ok {
				name := fmt.Sprintf("%s group %q", kind, record.Key[4:])
				if live[name] = true; record.Value == nil {
					delete(live, name)
				}
			}
			return nil
		})
	})
	return found(Use{
		Feature: "newer group protocols", Objects: slices.Collect(maps.Keys(live)),
		Effect: "committed offsets are kept, but members can join only with group.protocol=classic",
	}), err
}
