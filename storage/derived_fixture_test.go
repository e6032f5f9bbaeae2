package storage

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"hash/crc32"
	"iter"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// kafkaCompacted is a replica that Kafka 4.4.0 cleaned several times, with three transactional
// producers, tombstones, timestamps out of order and a delete.retention.ms of two seconds.
const kafkaCompacted = "testdata/kafka/compacted/t-0"

// stoppedLog is /a/t-0 in a stopped store, with every earlier content of its derived files.
type stoppedLog struct {
	*compactedLog
	versions map[string][][]byte // by path
}

// filesIn returns the contents of the files in directories, by path.
func filesIn(t *testing.T, mem *vfs.Mem, dirs ...string) map[string][]byte {
	files := map[string][]byte{}
	for _, dir := range dirs {
		entries, err := mem.ReadDir(dir)
		check(t, err)
		for _, e := range entries {
			if !e.IsDir {
				files[filepath.Join(dir, e.Name)] = readFile(t, mem, dir, e.Name)
			}
		}
	}
	return files
}

// fileKind returns a file's suffix, or its name if it has none.
func fileKind(path string) string { return cmp.Or(filepath.Ext(path), filepath.Base(path)) }

func (s *stoppedLog) noteVersions() {
	for path, data := range filesIn(s.t, s.mem, "/a", "/a/t-0") {
		if queriesFor[fileKind(path)] != nil && !slices.ContainsFunc(s.versions[path], func(v []byte) bool { return bytes.Equal(v, data) }) {
			s.versions[path] = append(s.versions[path], data)
		}
	}
}

func (s *stoppedLog) stop() {
	check(s.t, s.store.Close(1, maps.All(map[protocol.TopicPartition]int64{tp("t", 0): s.LEO()})))
	s.noteVersions()
}

func (s *stoppedLog) restart() {
	s.stop()
	s.compactedLog = s.restartedOn(s.mem.Kill())
}

// write appends batches whose timestamps rise, but not steadily.
func (s *stoppedLog) write(rng *rand.Rand, batches int) {
	for range batches {
		s.clock = s.clock.Add(time.Duration(rng.IntN(100)-35) * time.Millisecond)
		s.writeAtRandom(rng, 1)
	}
}

// writtenLog returns a log that has seen restarts, a truncation and optionally cleanings.
func writtenLog(t *testing.T, seed uint64, compact bool) *stoppedLog {
	s, rng := &stoppedLog{newCompactedLog(t), map[string][][]byte{}}, rand.New(rand.NewPCG(seed, 1))
	s.configure(func(cfg *LogConfig) { cfg.SegmentBytes, cfg.IndexIntervalBytes = 1500, 150 })
	for range 3 {
		s.putInTxn(8, "across=segments")
		s.write(rng, 8)
		s.restart()
		s.endTxn(8, true)
		if s.epoch++; compact {
			s.cleanAll()
			s.wait(deleteRetention)
		}
	}
	// The same offsets twice: an abort, and after a truncation a commit.
	s.putInTxn(8, "decided=twice")
	end := s.LEO()
	s.endTxn(8, true)
	s.putInTxn(9, "lost=1")
	s.restart()
	check(t, s.TruncateTo(end))
	s.epoch++
	s.endTxn(8, false)
	s.putInTxn(8, "open=1")
	s.stop()
	return s
}

// copiedLog returns a replica that Kafka has closed at an offset, with this test's topic ID.
func copiedLog(t *testing.T, from string, end int64) *stoppedLog {
	s := &stoppedLog{newCompactedLog(t), map[string][][]byte{}}
	s.cfg.SegmentBytes = 1 << 20
	closeStore(t, s.store, 1)
	check(t, s.mem.RemoveAll("/a/t-0"))
	copyIn(t, s.mem, from, "/a/t-0")
	check(t, writeFile(s.mem, "/a/t-0/"+checkpoint.PartitionMetadataFile, checkpoint.FormatPartitionMetadata(s.TopicID())))
	check(t, writeFile(s.mem, "/a/"+checkpoint.RecoveryPointFile, fmt.Appendf(nil, "0\n1\nt 0 %d\n", end)))
	s.noteVersions()
	return s
}

// eachStoppedLog runs a subtest for each kind of log, with and without a clean shutdown.
func eachStoppedLog(t *testing.T, test func(*testing.T, *stoppedLog)) {
	for name, build := range map[string]func(*testing.T) *stoppedLog{
		"written":            func(t *testing.T) *stoppedLog { return writtenLog(t, *derivedSeed, false) },
		"compacted":          func(t *testing.T) *stoppedLog { return writtenLog(t, *derivedSeed, true) },
		"written by Kafka":   func(t *testing.T) *stoppedLog { return copiedLog(t, kafkaClean+"/golden-0", 42) },
		"compacted by Kafka": func(t *testing.T) *stoppedLog { return copiedLog(t, kafkaCompacted, 455) },
	} {
		for _, shutdown := range []string{"clean", "unclean", "resumed"} {
			if shutdown == "resumed" && name != "written" && !*allFaults {
				continue
			}
			t.Run(name+"/"+shutdown, func(t *testing.T) {
				t.Parallel()
				s := build(t)
				if shutdown == "resumed" {
					s.verification = VerifyPreexisting
				}
				if shutdown != "clean" {
					check(t, s.mem.Remove("/a/"+cleanShutdownFile))
				}
				test(t, s)
			})
		}
	}
}

var (
	derivedSeed = flag.Uint64("derived-seed", 1, "seed of the logs whose derived files are damaged")
	allFaults   = flag.Bool("all-faults", false, "try every fault on every index file, instead of a quarter of the pairs")
)

// fileFault is one damaged derived file.
type fileFault struct{ path, name string }

// faults yields a copy of the file system for each fault of each derived file.
func (s *stoppedLog) faults() iter.Seq2[fileFault, *vfs.Mem] {
	return func(yield func(fileFault, *vfs.Mem) bool) {
		files := filesIn(s.t, s.mem, "/a", "/a/t-0")
		rng := rand.New(rand.NewPCG(*derivedSeed, uint64(crc32.ChecksumIEEE([]byte(s.t.Name())))))
		for _, path := range slices.Sorted(maps.Keys(s.versions)) {
			data, exists := files[path]
			contents := map[string][]byte{}
			if exists {
				contents = damagedForms(data, fileKind(path))
			}
			for i, old := range s.versions[path] {
				contents[fmt.Sprint("stale ", i)] = old
			}
			for _, name := range slices.Sorted(maps.Keys(contents)) {
				content := contents[name]
				if sampled := strings.HasSuffix(path, "index") && !*allFaults; sampled && rng.IntN(4) > 0 {
					continue
				}
				mem := s.mem.Kill()
				if content == nil {
					check(s.t, mem.Remove(path))
				} else if exists && bytes.Equal(content, data) {
					continue
				} else {
					check(s.t, durable.WriteFile(mem, path, content))
				}
				if !yield(fileFault{path, name}, mem) {
					return
				}
			}
		}
	}
}

// damagedForms returns faulty contents of a file by name. nil stands for no file.
func damagedForms(data []byte, kind string) map[string][]byte {
	n := len(data)
	zeroed := func(from, to int) []byte { return slices.Concat(data[:from], make([]byte, to-from), data[to:]) }
	forms := map[string][]byte{"missing": nil, "empty": {}}
	if n == 0 {
		return forms
	}
	forms["zeroed"], forms["cut"], forms["middle zeroed"] = zeroed(0, n), data[:n-1], zeroed(n/3, 2*n/3)
	// The indexes have no checksum or count, so these still parse.
	for entry, fields := range map[string]map[int][]int{
		segment.IndexSuffix: {8: {0, 4, 8}}, segment.TimeIndexSuffix: {12: {0, 4, 8, 12}}, segment.TxnIndexSuffix: {34: {2, 10, 18, 26}},
	}[kind] {
		forms["last entry cut"], forms["first entry only"], forms["first bytes zeroed"] = data[:n-entry], data[:entry], zeroed(0, fields[1])
		for i := range fields[1:] {
			forms[fmt.Sprint("last entry zeroed at ", fields[i])] = zeroed(n-entry+fields[i], n-entry+fields[i+1])
		}
	}
	return forms
}
