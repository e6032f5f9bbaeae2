package offline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

var voterIDs = []protocol.NodeID{1, 2, 3}

func directoryOf(id protocol.NodeID) protocol.UUID { return protocol.UUID{byte(id), byte(id)} }

// newSurvivor returns a stopped node of a quorum of the voters 1 to 3, without a Raft store. Its log has
// one epoch, and some topics. The nodes above 3 are observers.
func newSurvivor(t *testing.T, isDynamic bool, id protocol.NodeID, epoch protocol.ControllerEpoch, topics int) node {
	settings, opts, static := threeVoters, FormatOptions{}, voterIDs
	if isDynamic {
		settings, static = dynamic, nil
		opts.InitialControllers = fmt.Sprintf("%s,3@three:9093:%s", initialControllers, directoryOf(3))
	} else if !slices.Contains(voterIDs, id) {
		settings = brokerOnly
	}
	var records []record.Record
	for i := range topics {
		records = append(records, &record.Topic{Name: fmt.Sprint("topic", i), TopicID: protocol.UUID{byte(i + 1)}})
	}
	n := newNode(t, fmt.Sprint(settings, " node.id=", id)).format(opts).writeLog(epoch, records...)
	if isDynamic && slices.Contains(voterIDs, id) { // the first leader has copied the voters into the log
		q, _ := n.bootstrap()
		control := record.EncodeControlBatch([]record.Control{&record.KRaftVersion{Version: 1}, q.Voters}, int64(1+topics), epoch, 1000)
		n.write(firstSegment, n.files()[filepath.Join(n.root, firstSegment)]+string(control))
	}
	must(t, raftlog.WriteObserverState(n.metadataLog(), protocol.NoNode, epoch, static))
	return n
}

// withRaftStore gives a voter a raft.db that continues its metadata log, as a migration does.
func (n node) withRaftStore() node {
	dir, meta, q := n.metadataLog(), n.meta("a"), n.quorum()
	log, err := storage.OpenLog(vfs.OS(), dir, storage.LogOptions{Config: storage.DefaultLogConfig(), TopicID: protocol.MetadataTopicID})
	must(n.t, err)
	replayer, err := replay.New(replay.Config{Log: log, FS: vfs.OS(), Dir: dir}, zerolog.Nop())
	must(n.t, err)
	snapshots, err := snapshot.OpenStore(vfs.OS(), dir, zerolog.Nop())
	must(n.t, err)
	cfg := raftlog.Config{
		Dir: dir, NodeID: meta.NodeID, DirectoryID: meta.DirectoryID, ClusterID: clusterID, Logger: zerolog.Nop(),
		Inherited: replayer.Inherit, Agreed: true, SeedEpoch: q.LastEpoch, StateMachine: replayer, Snapshots: snapshots,
		FirstEntry: func(protocol.ControllerEpoch) []byte { panic("the engine does not run") },
		Dial:       func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
	}
	for _, id := range voterIDs {
		v := raftlog.Voter{ID: id, Endpoint: fmt.Sprintf("node%d:9093", id)}
		if q.Dynamic {
			v.DirectoryID = directoryOf(id)
		}
		cfg.Voters = append(cfg.Voters, v)
	}
	engine, err := raftlog.Open(cfg)
	must(n.t, err)
	must(n.t, errors.Join(engine.Close(), log.Close()))
	return n
}

func (n node) quorum() *inspect.Quorum {
	n.t.Helper()
	q, err := inspect.LoadQuorum(n.Dirs.Metadata)
	must(n.t, err)
	return q
}

// recoverFrom applies a recovery to the metadata directories of some nodes.
func recoverFrom(listener string, nodes ...node) (*RecoveryPlan, error) {
	var paths []string
	for _, n := range nodes {
		paths = append(paths, n.Dirs.Metadata)
	}
	r, err := OpenRecovery(paths, listener)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return r.Apply()
}

func TestARecoveryChoosesTheLogWithTheLastEpochAndThenTheLongest(t *testing.T) {
	long, newer, newest := newSurvivor(t, false, 1, 5, 9), newSurvivor(t, false, 2, 6, 1), newSurvivor(t, false, 4, 6, 2)
	for _, n := range []node{long, newer, newest} {
		defer n.watch()()
	}
	r, err := OpenRecovery([]string{long.Dirs.Metadata, newest.Dirs.Metadata, newer.Dirs.Metadata, long.Dirs.Metadata + "/"}, "CONTROLLER://four:9093")
	must(t, err)
	defer r.Close()
	must(t, r.Check())
	p := r.Plan()
	if p.Chosen.Node != 4 || p.Chosen.LastOffset != 2 || len(p.Directories) != 3 || p.Epoch != 106 || p.Applied {
		t.Errorf("got %+v, want node 4 of three directories, and the epoch 106", p)
	}
	if !slices.Equal(p.Voters, voterIDs) || !slices.Equal(p.Missing, []protocol.NodeID{3}) || p.Setting != "controller.quorum.voters=4@four:9093" {
		t.Errorf("got the voters %v, of which %v are missing, and the setting %s", p.Voters, p.Missing, p.Setting)
	}
}

// Scripts read these fields from the output of klamm metadata recover.
func TestASurvivorHasItsReleasedJSONFields(t *testing.T) {
	got, err := json.Marshal(Survivor{Path: "d", Node: 1, LastOffset: 2, LastEpoch: 3, SnapshotEnd: 4, Store: &RaftStore{5, 6, 7}, StoreError: "e"})
	must(t, err)
	const want = `{"path":"d","node":1,"lastOffset":2,"lastEpoch":3,"snapshotEndOffset":4,` +
		`"raftStore":{"term":5,"lastIndex":6,"lastTerm":7},"raftStoreError":"e"}`
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestARecoveryMakesTheChosenNodeTheOnlyVoter(t *testing.T) {
	for _, c := range []struct {
		name                string
		isDynamic, hasStore bool
		backup, setting     string
	}{
		{"static", false, true, "raft.db", "controller.quorum.voters=1@HOST:PORT"},
		{"static without a store", false, false, "quorum-state", "controller.quorum.voters=1@HOST:PORT"},
		{"dynamic", true, true, "raft.db", "controller.quorum.bootstrap.servers=one:9093"},
		{"dynamic without a store", true, false, "00000000000000000000.log", "controller.quorum.bootstrap.servers=one:9093"},
	} {
		t.Run(c.name, func(t *testing.T) {
			chosen, other := newSurvivor(t, c.isDynamic, 1, 5, 2), newSurvivor(t, c.isDynamic, 4, 5, 1)
			if c.hasStore {
				chosen.withRaftStore()
			}
			defer other.watch()()
			original := chosen.files()[filepath.Join(chosen.metadataLog(), c.backup)]
			p, err := recoverFrom("", other, chosen)
			must(t, err)
			if !p.Applied || p.Chosen.Node != 1 || (p.Chosen.Store != nil) != c.hasStore || p.Setting != c.setting || p.Epoch < 105 {
				t.Errorf("got %+v, want an applied plan for node 1 with %s", p, c.setting)
			}
			if last := p.Backups[len(p.Backups)-1]; !strings.HasPrefix(filepath.Base(last), c.backup) || chosen.files()[last] != original {
				t.Errorf("the backups %v lack the earlier content of %s", p.Backups, c.backup)
			}

			after := survivor{q: chosen.quorum()}
			if voters := after.voters(); !slices.Equal(voters, []protocol.NodeID{1}) || int32(after.q.NewestEpoch()) != p.Epoch {
				t.Errorf("the node has the voters %v in epoch %d, want itself in epoch %d", voters, after.q.NewestEpoch(), p.Epoch)
			}
			img, err := inspect.Load(chosen.metadataLog(), inspect.At{})
			must(t, err)
			if _, ok := img.Topic("topic1"); !ok {
				t.Error("the metadata has lost a topic")
			}
			if marked, err := sidefile.Recovered.Exists(vfs.OS(), chosen.metadataLog()); !marked {
				t.Errorf("the new controller is not told of the recovery: %v", err)
			}
			_, err = recoverFrom("", chosen)
			wantError(t, err, "is the only voter already")
		})
	}
}

func TestAnObserverWithATornLogBecomesTheVoterAtItsListener(t *testing.T) {
	n := newSurvivor(t, true, 4, 5, 1)
	whole := n.files()[filepath.Join(n.root, firstSegment)]
	n.write(firstSegment, whole+whole[:len(whole)-1])
	_, err := recoverFrom("CONTROLLER://four:9093", n)
	must(t, err)
	q := n.quorum()
	if len(q.Members) != 1 || q.Members[0].DirectoryID != n.meta("a").DirectoryID || q.Members[0].Endpoints[0].Address() != "four:9093" || q.EndOffset != 3 {
		t.Errorf("the log ends at offset %d with the voters %+v, want node 4 after its two records", q.EndOffset, q.Members)
	}
}

func TestARefusedRecoveryChangesNothing(t *testing.T) {
	first, second := newSurvivor(t, false, 1, 5, 1).withRaftStore(), newSurvivor(t, false, 2, 5, 1).withRaftStore()
	twin, observer := newSurvivor(t, false, 1, 5, 1), newSurvivor(t, true, 4, 5, 1)
	foreign := newNode(t, brokerOnly).format(FormatOptions{ClusterID: "other"}).writeLog(1)
	empty, unformatted := newNode(t, threeVoters).format(FormatOptions{}), newNode(t, threeVoters).writeLog(1)
	for _, n := range []node{first, second, twin, observer, foreign, empty, unformatted} {
		defer n.watch()()
	}
	for _, c := range []struct {
		nodes          []node
		listener, want string
	}{
		{nil, "", "needs the directories of the surviving nodes"},
		{[]node{first}, "one:9093", "is not a valid NAME://HOST:PORT"},
		{[]node{first}, "CONTROLLER://0.0.0.0:9093", "is not a valid NAME://HOST:PORT"},
		{[]node{first, second}, "", "2 of the voters 1, 2, 3 are here, a majority"},
		{[]node{first, twin}, "", "both belong to node 1"},
		{[]node{first, foreign}, "", "to cluster other"},
		{[]node{first, unformatted}, "", "has no meta.properties"},
		{[]node{empty}, "", "there is no metadata to recover"},
		{[]node{observer}, "", "pass its new controller address with --listener"},
	} {
		_, err := recoverFrom(c.listener, c.nodes...)
		wantError(t, err, c.want)
	}

	unlock, err := Lock(first.Dirs.Metadata)
	must(t, err)
	defer unlock()
	_, err = recoverFrom("", first)
	wantError(t, err, "stop its node first")
}
