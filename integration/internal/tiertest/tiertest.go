//go:build integration

// Package tiertest moves a test's records to remote storage, with the configs that any user has.
//
// It also implements KLAMM_PROFILE=tiered. There, the harness gives every broker a directory as its
// store and calls AfterCreate, and the tests' readers call BeforeRead.
package tiertest

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/watchdog"
	"github.com/klamm/klamm/protocol"
)

const patience = 2 * time.Minute

// Eager are the configs of a topic that keeps no record locally that it can upload.
var Eager = []string{"remote.storage.enable=true", "local.retention.ms=1"}

// Off are the configs that end tiering.
var Off = []string{"remote.storage.enable=false", "remote.log.delete.on.disable=true"}

// WithoutDelay is the setting with which a broker uploads segments at once.
const WithoutDelay = "remote.log.manager.task.interval.ms=50"

// Settings make a broker tier to a directory without delay.
func Settings(t *testing.T, dir string) []string {
	t.Helper()
	check.NoError(t, os.MkdirAll(dir, 0o755))
	return []string{"remote.log.storage.system.enable=true", "klamm.remote.url=file://" + dir, WithoutDelay}
}

// InProfile reports whether KLAMM_PROFILE selects the tiered profile.
func InProfile() bool { return os.Getenv("KLAMM_PROFILE") == "tiered" }

// AfterCreate tiers a topic in the profile, unless it is internal or compacted.
func AfterCreate(t *testing.T, client *kgo.Client, topic string) (tiered bool) {
	t.Helper()
	return configure(t, client, topic, Eager...)
}

// KeepLocal stops the profile from rolling a topic's segments until the next BeforeRead. A test needs
// it if it expects several batches in one response, which never spans segments.
func KeepLocal(t *testing.T, client *kgo.Client, topic string) {
	t.Helper()
	configure(t, client, topic, "local.retention.ms=-2")
}

func configure(t *testing.T, client *kgo.Client, topic string, configs ...string) (applied bool) {
	t.Helper()
	if !InProfile() || strings.HasPrefix(topic, "__") {
		return false
	}
	resp, err := requests.AlterConfigs(requests.Changes(kmsg.ConfigResourceTypeTopic, topic, configs...)).RequestWith(watchdog.Context(t), client)
	check.NoError(t, err)
	r := resp.Resources[0]
	if compacted := r.ErrorMessage != nil && strings.Contains(*r.ErrorMessage, "cleanup.policy"); r.ErrorCode != 0 && !compacted {
		t.Fatalf("tier %s: %v", topic, protocol.Error(r.ErrorCode))
	}
	return r.ErrorCode == 0
}

// BeforeRead makes the next read of a topic a remote one, in the profile.
func BeforeRead(t *testing.T, client *kgo.Client, topic string) {
	t.Helper()
	if AfterCreate(t, client, topic) { // another client may have created it
		AwaitRemote(t, client, topic)
	}
}

// AwaitRemote waits until the leaders of an Eager topic have removed the records that it has now. It
// passes over a partition with an open transaction, which cannot be uploaded. It returns the
// number of offsets that are only remote.
func AwaitRemote(t *testing.T, client *kgo.Client, topic string) (offsets int64) {
	t.Helper()
	ends := make(map[int32]int64)
	for p := range partitions(t, client, topic) {
		ends[p] = offset(t, client, topic, p, requests.Latest, 0)
	}
	for p, end := range ends {
		offsets += awaitLocalStart(t, client, topic, p, end) - offset(t, client, topic, p, requests.Earliest, 0)
	}
	t.Logf("%d offsets of %s are only in remote storage", offsets, topic)
	return offsets
}

// awaitLocalStart waits until a partition's local log start offset has reached end, unless a transaction is open below
// end, and returns that offset. It fails only if the offset stands still, because a busy machine uploads a backlog slowly.
func awaitLocalStart(t *testing.T, client *kgo.Client, topic string, partition int32, end int64) int64 {
	t.Helper()
	local, isDone := offset(t, client, topic, partition, requests.EarliestLocal, 0), false
	for !isDone {
		before := local
		what := fmt.Sprintf("the local log start offset of %s-%d to rise from %d towards %d", topic, partition, before, end)
		check.Eventually(t, patience, what, func() bool {
			local = offset(t, client, topic, partition, requests.EarliestLocal, 0)
			isDone = local >= end || offset(t, client, topic, partition, requests.Latest, 1) < end
			return isDone || local > before
		})
	}
	return local
}

func partitions(t *testing.T, client *kgo.Client, topic string) (count int32) {
	t.Helper()
	check.Eventually(t, patience, "the partitions of "+topic, func() bool {
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		if resp, err := req.RequestWith(watchdog.Context(t), client); err == nil {
			count = int32(len(resp.Topics[0].Partitions))
		}
		return count > 0
	})
	return count
}

func offset(t *testing.T, client *kgo.Client, topic string, partition int32, timestamp int64, isolation int8) (found int64) {
	t.Helper()
	check.Eventually(t, patience, fmt.Sprintf("the offset for %d in %s-%d", timestamp, topic, partition), func() bool {
		req := requests.ListOffsets(topic, timestamp, partition)
		req.IsolationLevel = isolation
		resp, err := req.RequestWith(watchdog.Context(t), client)
		if err != nil {
			return false
		}
		found = resp.Topics[0].Partitions[0].Offset
		return resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	return found
}
