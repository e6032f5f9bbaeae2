//go:build integration

package operations

import (
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

func TestBackupCommandsLeadFromEnablingToARestore(t *testing.T) {
	if onKafka() {
		t.Skip("Kafka has no backup")
	}
	harness.NotInProduction(t, "bucket in a directory")
	s := startNode(t, "remote.log.storage.system.enable=true", "klamm.remote.url=file://"+t.TempDir())
	file := " -c " + s.Nodes[0].Config()
	s.expect(0, "backup", "klamm backup enable", "klamm backup wait")
	s.expect(2, "backup now", "did you mean wait?")
	s.expect(1, "backup wait", "the backup is off")
	s.expect(0, "backup status", "backup off")
	s.expect(1, "backup enable", "every 1m?", "nothing was changed")
	s.expect(0, "backup enable --interval 300ms --yes", "klamm.backup.interval.ms (not set) -> 300 (300ms)")
	s.expect(0, "topic create t")
	s.typing(numbers(1, 5)).expect(0, "topic produce t")
	s.expect(0, "backup wait", "has all that was committed")
	s.expect(0, "topic create tmp-1")
	s.expect(0, "config set brokers klamm.backup.exclude.topics=tmp-.*")
	s.await(0, "config describe brokers/1", "tmp-.*")
	s.expect(1, "backup wait t tmp-1", `leaves out the records of topic "tmp-1"`)
	s.expect(1, "backup wait missing", `topic "missing"`)
	s.expect(0, "backup wait topics/t", "except in 1 topic(s)", ": tmp-1")
	s.expect(0, "backup wait --json", `"excludedTopics": 1`, `"tmp-1"`)
	s.expect(0, "backup disable --yes", "300 (300ms) -> 0")
	s.expect(0, "backup status"+file, "NEWEST ATOMIC")
	s.expect(0, "backup verify --offline"+file, " 0 broken")
	s.expect(0, "backup restore --topic t --as copy --yes"+file)
	s.prints("topic consume copy -e", numbers(1, 5))
}

func TestBackupWaitEndsAtItsLimit(t *testing.T) {
	if onKafka() {
		t.Skip("Kafka has no backup")
	}
	harness.NotInProduction(t, "bucket in a directory")
	s := startNode(t, "remote.log.storage.system.enable=true", "klamm.remote.url=file://"+t.TempDir())
	s.expect(0, "backup enable --interval 1h --yes")
	s.await(1, "backup wait --wait 1s", "no new atomic recovery point within 1s")
}

func TestBackupIsNotEnabledWithoutABucket(t *testing.T) {
	harness.NotInProduction(t, "cluster without a bucket")
	startNode(t).expect(1, "backup enable --yes", "klamm.remote.url")
}

func TestBackupWaitBlamesOnlyAFrozenBroker(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := newShell(harness.NewWorld(t, harness.StartLed(t, 3, backupTo(t.TempDir(), "broker.session.timeout.ms=600000")...)))
	s.CreateOn("orders", []int32{3})
	s.expect(0, "backup wait")
	healthy, frozen := s.Node(1), s.Node(3)
	frozen.Signal(syscall.SIGSTOP)
	defer frozen.Kill()
	// The limit ends the first check, and then the second.
	for _, limit := range []string{"3s", "7s"} {
		r := s.run("backup wait --wait " + limit + " -b " + healthy.Address)
		if r.code != 1 || !r.has(frozen.Address) || r.has(healthy.Address) {
			t.Errorf("with --wait %s, the exit code is %d: %s", limit, r.code, r.stderr)
		}
	}
}
