package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// plaintext is the Security of a lone voter, which opens no connection.
type plaintext struct{ Security }

var errCrash = errors.New("crash")

// crashAt returns an afterChange that fails at the nth change.
func crashAt(n int) func() error {
	return func() error {
		if n--; n == 0 {
			return errCrash
		}
		return nil
	}
}

func migrateNode(cfg *config.Config, afterChange func() error) (*Result, error) {
	load := func(*metadata.Image) (Security, error) { return plaintext{}, nil }
	return Node(context.Background(), cfg, Options{LoadSecurity: load, afterChange: afterChange})
}

// kafkaController returns the only voter of a quorum, on a copy of a directory that Kafka wrote.
func kafkaController(t *testing.T, more ...string) *config.Config {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../integration/quorum/testdata/metadata/three")); err != nil {
		t.Fatal(err)
	}
	setVoters(t, dir, 2)
	cfg, err := config.Load("", nil, append([]string{
		"process.roles=controller", "node.id=2", "controller.quorum.voters=2@localhost:1", "log.dirs=" + dir,
		"listeners=CONTROLLER://localhost:1", "controller.listener.names=CONTROLLER",
	}, more...))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func setVoters(t *testing.T, dir string, voters ...protocol.NodeID) {
	t.Helper()
	if err := raftlog.WriteObserverState(filepath.Join(dir, offline.MetadataLogDir), 2, 1, voters); err != nil {
		t.Fatal(err)
	}
}

// files returns the contents of the files in the metadata log's directory, or in one below it.
func files(t *testing.T, cfg *config.Config, below string) map[string]string {
	t.Helper()
	dir := filepath.Join(cfg.Dirs.Metadata, offline.MetadataLogDir, below)
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	contents := make(map[string]string)
	for _, e := range entries {
		if content, err := os.ReadFile(filepath.Join(dir, e.Name())); err == nil {
			contents[e.Name()] = string(content)
		}
	}
	return contents
}

// expectQuorum checks that the directory has the metadata that it had at first, and whose it is.
func expectQuorum(t *testing.T, cfg *config.Config, klamm bool) *inspect.Quorum {
	t.Helper()
	want, wantErr := inspect.Load("../../integration/quorum/testdata/metadata/three", inspect.At{})
	got, gotErr := inspect.Load(cfg.Dirs.Metadata, inspect.At{})
	q, err := inspect.LoadQuorum(cfg.Dirs.Metadata)
	if err := errors.Join(wantErr, gotErr, err, CheckIdle(cfg)); err != nil {
		t.Fatal(err)
	}
	if got.Digest() != want.Digest() || got.Offset() != want.Offset() || (q.Store != nil) != klamm {
		t.Fatalf("the metadata ends at %d, want %d; Raft store: %v", got.Offset(), want.Offset(), q.StoreErr)
	}
	return q
}

func TestNodeCanBeRepeatedOrRevertedAfterACrashAtAnyStep(t *testing.T) {
	for _, repeat := range []bool{true, false} {
		t.Run(fmt.Sprint("repeat=", repeat), func(t *testing.T) {
			t.Parallel()
			for step := 1; ; step++ {
				cfg := kafkaController(t)
				original := files(t, cfg, "")
				_, err := migrateNode(cfg, crashAt(step))
				if err == nil {
					return
				} else if !errors.Is(err, errCrash) {
					t.Fatal(err)
				}
				if _, _, err := raftlog.ReadElection(filepath.Join(cfg.Dirs.Metadata, offline.MetadataLogDir)); (err == nil) != (CheckIdle(cfg) == nil) {
					t.Fatalf("step %d: quorum-state gives %v, and CheckIdle %v", step, err, CheckIdle(cfg))
				}
				if repeat {
					_, err = migrateNode(cfg, nil)
				} else {
					_, err = Revert(cfg)
				}
				if err != nil {
					t.Fatalf("step %d: %v", step, err)
				}
				expectQuorum(t, cfg, repeat)
				if !maps.Equal(files(t, cfg, ""), original) && !maps.Equal(files(t, cfg, kafkaBackup), original) {
					t.Fatalf("step %d: Kafka's files are neither in place nor in the backup", step)
				}
			}
		})
	}
}

func TestRevertCanBeRepeatedAfterACrashAtAnyStep(t *testing.T) {
	t.Parallel()
	cfg := kafkaController(t)
	for step, done := 1, false; !done; step++ {
		if r, err := migrateNode(cfg, nil); err != nil || !r.Changed {
			t.Fatal(r, err)
		}
		term := expectQuorum(t, cfg, true).Store.Term
		_, err := revert(cfg, crashAt(step))
		if done = err == nil; !done {
			if _, refusal := migrateNode(cfg, nil); !errors.Is(err, errCrash) || refusal == nil {
				t.Fatalf("step %d: %v, and a migration then gives %v", step, err, refusal)
			}
		}
		if r, err := Revert(cfg); err != nil || r.Changed == done {
			t.Fatalf("step %d: %+v, %v", step, r, err)
		}
		if epoch := expectQuorum(t, cfg, false).Epoch; uint64(epoch) <= term {
			t.Fatalf("step %d: Kafka may vote in epoch %d, and klamm's term was %d", step, epoch, term)
		}
	}
}

func TestRevertKeepsTheTermOfAnEntryThatIsNoRecord(t *testing.T) {
	cfg := kafkaController(t)
	if _, err := migrateNode(cfg, nil); err != nil {
		t.Fatal(err)
	}
	before := expectQuorum(t, cfg, true)
	snapshots, err := snapshot.OpenStore(vfs.OS(), before.Dir, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	// This appends a membership.
	if err := raftlog.MakeLone(raftlog.Lone{
		Dir: before.Dir, NodeID: 2, DirectoryID: before.Meta.DirectoryID, ClusterID: before.Meta.ClusterID, Snapshots: snapshots, Epoch: 7,
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := Revert(cfg); err != nil {
		t.Fatal(err)
	}
	if q, err := inspect.LoadQuorum(cfg.Dirs.Metadata); err != nil || q.LastEpoch != 7 || q.EndOffset != before.EndOffset+1 || q.Epoch != 8 {
		t.Errorf("%+v, %v", q, err)
	}
}

// klamm does not start with an epoch in quorum-state that no Raft store accounts for.
func TestObserverWithoutRecordsForgetsItsEpoch(t *testing.T) {
	cfg := kafkaController(t, "controller.quorum.voters=", "controller.quorum.bootstrap.servers=localhost:1")
	dir := filepath.Join(cfg.Dirs.Metadata, offline.MetadataLogDir)
	err := errors.Join(
		os.RemoveAll(dir),
		os.Mkdir(dir, 0o755),
		os.WriteFile(filepath.Join(dir, "00000000000000000000.log"), nil, 0o644),
		snapshot.WriteBootstrap(vfs.OS(), dir, 0, snapshot.Quorum{Version: 1}, nil),
		raftlog.WriteObserverState(dir, 1, 3, nil),
	)
	if err != nil {
		t.Fatal(err)
	}
	for _, wantChange := range []bool{true, false} {
		result, err := migrateNode(cfg, nil)
		if err != nil || result.Changed != wantChange {
			t.Fatalf("got %+v and %v, want changed = %t", result, err, wantChange)
		}
		if epoch, err := raftlog.ReadObserverEpoch(dir); err != nil || epoch != 0 {
			t.Fatalf("quorum-state has epoch %d: %v", epoch, err)
		}
	}
}

func TestNodeRefusesWithoutChangingAnything(t *testing.T) {
	damaged, locked, oneOfThree := kafkaController(t), kafkaController(t), kafkaController(t)
	setVoters(t, oneOfThree.Dirs.Metadata, 1, 2, 3)
	const segment = "00000000000000000000.log"
	content := []byte(files(t, damaged, "")[segment])
	content[len(content)-3]++
	if err := os.WriteFile(filepath.Join(damaged.Dirs.Metadata, offline.MetadataLogDir, segment), content, 0o644); err != nil {
		t.Fatal(err)
	}
	unlock, err := offline.Lock(locked.Dirs.Metadata)
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	for want, cfg := range map[string]*config.Config{
		"CRC": damaged, "stop its node first": locked, "last ran with 1,2,3": oneOfThree,
		"ZooKeeper":                   kafkaController(t, "zookeeper.metadata.migration.enable=true"),
		"belongs to node 2":           kafkaController(t, "node.id=3", "controller.quorum.voters=3@localhost:1"),
		"no controller.quorum.voters": kafkaController(t, "controller.quorum.voters=", "controller.quorum.bootstrap.servers=localhost:1"),
	} {
		original := files(t, cfg, "")
		if _, err := migrateNode(cfg, nil); err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(files(t, cfg, ""), original) {
			t.Errorf("got %v, want %q and unchanged files", err, want)
		}
	}
}

func FuzzReceiveLog(f *testing.F) {
	var archive bytes.Buffer
	if err := sendLog(&archive, "../../integration/quorum/testdata/metadata/three/"+offline.MetadataLogDir); err != nil {
		f.Fatal(err)
	}
	f.Add(archive.Bytes())
	f.Add(archive.Bytes()[:archive.Len()-512])
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		if receiveLog(bytes.NewReader(data), dir) == nil && !bytes.Contains(data, []byte(endOfLog)) {
			t.Error("an archive without its end is accepted")
		}
		entries, err := os.ReadDir(dir)
		if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !isLogFile(e.Name()) }) {
			t.Errorf("received %v, %v", entries, err)
		}
	})
}

func FuzzReadState(f *testing.F) {
	f.Add(`{"leaderId":3,"leaderEpoch":1,"data_version":0}`)
	f.Add(`{"data_version":1000,"klammMigration":"saved"}`)
	f.Add(`{"data_version":1000,"klammMigration":"staged","status":{"plan":{}}}`)
	f.Fuzz(func(t *testing.T, content string) {
		dir := t.TempDir()
		if err := os.WriteFile(sidefile.QuorumState.Path(dir), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		if s, _ := readState(dir); s != nil && s.Phase != offered && !s.isRevert() && s.Status.Plan == nil {
			t.Errorf("phase %q has no plan", s.Phase)
		}
	})
}
