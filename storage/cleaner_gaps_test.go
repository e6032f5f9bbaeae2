package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// cleanedByKafka returns a killed replica whose first segment ends two offsets before the next
// one begins. No segment has an inner gap, so the records do not show that the log was compacted.
func cleanedByKafka(t *testing.T, recoveryPoint int64) *testReplica {
	r := fullReplica(t)
	closeStore(t, r.store, 1)
	r.edit(0, func(data []byte) []byte { return data[:8*replicaBatchBytes] })
	check(t, r.mem.Remove("/d/"+cleanShutdownFile))
	for name, offset := range map[string]int64{checkpoint.RecoveryPointFile: recoveryPoint, checkpoint.CleanerFile: 20, checkpoint.HighWatermarkFile: replicaEnd} {
		check(t, writeFile(r.mem, "/d/"+name, fmt.Appendf(nil, "0\n1\nt 0 %d\n", offset)))
	}
	check(t, writeFile(r.mem, "/d/"+checkpoint.LogStartOffsetFile, []byte("0\n0\n")))
	// Kafka's index describes only the batches that the cleaner has kept.
	check(t, errors.Join(writeFile(r.mem, r.file(0, ".index"), nil), writeFile(r.mem, r.file(0, ".timeindex"), nil)))
	return r
}

func (r *testReplica) removeFiles(suffixes ...string) {
	for _, suffix := range suffixes {
		if err := r.mem.Remove("/d/" + suffix); !errors.Is(err, fs.ErrNotExist) {
			check(r.t, err)
		}
		for _, name := range fileNames(r.t, r.mem, r.Path()) {
			if strings.HasSuffix(name, suffix) {
				check(r.t, r.mem.Remove(r.Path()+"/"+name))
			}
		}
	}
}

func TestLogThatKafkaHasCompactedSurvivesWithoutAnyDerivedFiles(t *testing.T) {
	derived := []string{
		".index", ".timeindex", ".snapshot", checkpoint.EpochsFile,
		checkpoint.RecoveryPointFile, checkpoint.CleanerFile, checkpoint.HighWatermarkFile,
	}
	for name, c := range map[string]struct {
		compacted     bool
		recoveryPoint int64
	}{
		"a compacted topic":                             {true, 20},
		"a compacted topic with an old recovery point":  {true, 5},
		"a topic that was compacted at an earlier time": {false, 20},
	} {
		for subset := range 1 << len(derived) {
			var removed []string
			for i, suffix := range derived {
				if subset>>i&1 == 1 {
					removed = append(removed, suffix)
				}
			}
			r := cleanedByKafka(t, c.recoveryPoint)
			r.removeFiles(removed...)
			r.cfg.LogConfig = func(string) LogConfig {
				cfg := smallConfig()
				cfg.Compaction.Enabled = c.compacted
				return cfg
			}
			// The second start follows a kill, and finds the checkpoint of the first.
			r.open(r.mem)
			check(t, r.store.checkpointRecoveryPoints(r.owner))
			r.open(r.mem.Kill())
			r.scrub()
			check(t, r.repair())
			if got := len(values(t, r.Log, 0)); got != replicaEnd-2 || r.Incomplete() {
				t.Fatalf("%s without %v: %d records, want %d; incomplete %t", name, removed, got, replicaEnd-2, r.Incomplete())
			}
		}
	}
}

// A missing checkpoint shows that an operator has removed it, so a power loss must leave one.
func TestNewDirectoryHasARecoveryPointCheckpoint(t *testing.T) {
	r := emptyReplica(t)
	check(t, r.owner.SaveBoot(Boot{ID: "this", BrokerEpoch: 1}))
	if _, err := r.mem.Crash(rand.New(rand.NewPCG(1, 1))).Stat("/d/" + checkpoint.RecoveryPointFile); err != nil {
		t.Fatal(err)
	}
}

func TestPowerLossStillCutsACompactedLogAtItsGap(t *testing.T) {
	r := cleanedByKafka(t, 5)
	r.removeFiles("index", ".snapshot", checkpoint.CleanerFile)
	check(t, writeFile(r.mem, "/d/"+sidefile.Boot.Name, []byte(`{"bootId":"earlier","brokerEpoch":1}`)))
	r.cfg.LogConfig = func(string) LogConfig {
		cfg := smallConfig()
		cfg.Compaction.Enabled = true
		return cfg
	}
	r.open(r.mem)
	if r.LEO() != 8 || !r.Incomplete() {
		t.Fatalf("the log ends at %d, incomplete %t; want an incomplete log that ends at 8", r.LEO(), r.Incomplete())
	}
}

// reopenWithHoleAboveCleanerCheckpoint opens a compacted log that has no recovery point and no
// indexes, and that was last used in the boot "first".
func reopenWithHoleAboveCleanerCheckpoint(t *testing.T, bootID string) *testReplica {
	r := fullReplica(t, 3) // The first segment shows that the log was compacted.
	r.edit(10, func([]byte) []byte { return nil })
	r.removeFiles("index", ".snapshot")
	check(t, writeFile(r.mem, "/d/"+checkpoint.RecoveryPointFile, []byte("0\n0\n")))
	check(t, writeFile(r.mem, "/d/"+checkpoint.CleanerFile, []byte("0\n1\nt 0 10\n")))
	check(t, writeFile(r.mem, "/d/"+sidefile.Boot.Name, []byte(`{"bootId":"first","brokerEpoch":1}`)))
	r.cfg.BootID = bootID
	r.open(r.mem.Kill())
	return r
}

func TestPowerLossCutsALogAboveWhatItsCleanerHasReached(t *testing.T) {
	r := reopenWithHoleAboveCleanerCheckpoint(t, "second")
	if r.LEO() != 10 || !r.Incomplete() {
		t.Fatalf("the log ends at %d, incomplete %t; want an incomplete log that ends at 10", r.LEO(), r.Incomplete())
	}
}

func TestKillKeepsTheSegmentsAfterAHoleAboveWhatTheCleanerHasReached(t *testing.T) {
	r := reopenWithHoleAboveCleanerCheckpoint(t, "first")
	if r.LEO() != replicaEnd {
		t.Errorf("the log ends at %d, want %d", r.LEO(), replicaEnd)
	}
	if ranges := r.Damage(); len(ranges) != 1 || ranges[0].From != 10 {
		t.Errorf("the damaged ranges are %+v, want one from offset 10", ranges)
	}
}
