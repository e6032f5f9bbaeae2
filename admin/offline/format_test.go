package offline

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/auth/scram"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

var (
	directory1, directory2 = protocol.UUID{1, 1}, protocol.UUID{2, 2}
	initialControllers     = fmt.Sprintf("2@two:9093:%s,1@one:9093:%s", directory2, directory1)
)

const selfFounding = "klamm.quorum.controllers=1@one:9093,2@two:9093,3@three:9093 klamm.quorum.founded.file=ROOT/founded"

func (n node) bootstrap() (snapshot.Quorum, []record.Record) {
	n.t.Helper()
	h, records, ok, err := snapshot.ReadBootstrap(vfs.OS(), n.metadataLog())
	if err != nil || !ok {
		n.t.Fatalf("the node has no bootstrap checkpoint: %v", err)
	}
	return h.KRaft, records
}

func (n node) meta(dir string) storage.MetaProperties {
	n.t.Helper()
	meta, err := storage.ReadMetaProperties(vfs.OS(), filepath.Join(n.root, dir))
	must(n.t, err)
	return meta
}

func TestFormatGivesEachDirectoryItsIdentity(t *testing.T) {
	n := newNode(t, oneVoter+" log.dirs=ROOT/a,ROOT/b")
	n.write("b/.gitkeep", "")
	n.write("b/lost+found/file", "")
	formatted, err := Format(n.Config, FormatOptions{ClusterID: clusterID})
	must(t, err)
	if len(formatted) != 2 || formatted[0] != (Formatted{n.Dirs.Metadata, "metadata directory", feature.Latest}) || formatted[1].Role != "data directory" {
		t.Errorf("got %+v, want a metadata directory and a data directory", formatted)
	}
	a, b := n.meta("a"), n.meta("b")
	if a.ClusterID != clusterID || b.ClusterID != clusterID || a.NodeID != 1 || b.NodeID != 1 || a.DirectoryID == b.DirectoryID {
		t.Errorf("the directories have %+v and %+v", a, b)
	}
	must(t, CheckStart(n.Config, Invocation{}))
}

func TestFormatGivesABrokerNoMetadataLog(t *testing.T) {
	n := newNode(t, brokerOnly).format(FormatOptions{})
	if files := n.files(); len(files) != 1 || n.meta("a").NodeID != 4 {
		t.Errorf("the broker has %v, want only its meta.properties", files)
	}
}

func TestFormatRecordsTheFirstVoters(t *testing.T) {
	for _, c := range []struct {
		name, settings string
		opts           FormatOptions
		founded        bool
		want           string // kraft.version, the voters, and whether all must take part in the founding
	}{
		{"static", threeVoters, FormatOptions{}, false, "0 [] false"},
		{"static and unattended", threeVoters, FormatOptions{Unattended: true}, false, "0 [] true"},
		{"standalone", dynamic, FormatOptions{Standalone: true}, false, "1 [1@one:9093 here] false"},
		{"initial controllers", dynamic, FormatOptions{InitialControllers: initialControllers}, false, "1 [1@one:9093 here 2@two:9093] false"},
		{"joining", dynamic, FormatOptions{NoInitialControllers: true}, false, "1 [] false"},
		{"before the founding", selfFounding, FormatOptions{}, false, "0 [] true"},
		{"after the founding", selfFounding, FormatOptions{}, true, "1 [] false"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(t, c.settings)
			if c.founded {
				n.write("founded", "")
			}
			quorum, _ := n.format(c.opts).bootstrap()
			var voters []string
			for i := 0; quorum.Voters != nil && i < len(quorum.Voters.Voters); i++ {
				v := quorum.Voters.Voters[i]
				voters = append(voters, fmt.Sprint(v.ID, "@", v.Endpoints[0].Address()))
				if v.DirectoryID == n.meta("a").DirectoryID {
					voters = append(voters, "here")
				}
			}
			all, err := raftlog.RequiresAllVoters(n.metadataLog())
			if got := fmt.Sprint(quorum.Version, voters, all); err != nil || got != c.want {
				t.Errorf("got %q and %v, want %q", got, err, c.want)
			}
		})
	}
}

func TestFormatRecordsTheFeatureLevels(t *testing.T) {
	old, _ := feature.ParseRelease("3.9")
	for _, c := range []struct {
		opts    FormatOptions
		version feature.Level
		groups  int16
	}{
		{FormatOptions{}, feature.Latest, 1},
		{FormatOptions{Features: []string{"group.version=0"}}, feature.Latest, 0},
		{FormatOptions{Release: "3.9"}, old, 0},
		{FormatOptions{Features: []string{fmt.Sprintf("metadata.version=%d", old), "group.version = 1"}}, old, 1},
	} {
		_, records := newNode(t, oneVoter).format(c.opts).bootstrap()
		levels := make(map[string]int16)
		for _, r := range records {
			levels[r.(*record.FeatureLevel).Name] = r.(*record.FeatureLevel).Level
		}
		if first := records[0].(*record.FeatureLevel); first.Name != feature.MetadataVersion || first.Level != int16(c.version) || levels["group.version"] != c.groups {
			t.Errorf("%+v: got %v, beginning with %s", c.opts, levels, first.Name)
		}
	}
}

func TestFormatStoresTheKeysOfAPassword(t *testing.T) {
	salted, err := scram.SHA512.SaltedPassword("secret", []byte("salt"), 8192)
	must(t, err)
	storedKey, serverKey := scram.SHA512.Keys(salted)
	n := newNode(t, oneVoter).format(FormatOptions{SCRAM: []string{
		`SCRAM-SHA-512=[name=alice,iterations=8192,salt="c2FsdA==",password=secret]`,
		`SCRAM-SHA-512=[name=bob,iterations=8192,salt=c2FsdA==,saltedpassword="` + base64.StdEncoding.EncodeToString(salted) + `"]`,
		`SCRAM-SHA-256=[name=carol,password=secret]`,
	}})
	_, records := n.bootstrap()
	for i, name := range []string{"alice", "bob"} {
		c := records[len(records)-3+i].(*record.UserScramCredential)
		if c.Name != name || c.Iterations != 8192 || !bytes.Equal(c.StoredKey, storedKey) || !bytes.Equal(c.ServerKey, serverKey) {
			t.Errorf("got %+v, want the keys of the password for %s", c, name)
		}
	}
	if c := records[len(records)-1].(*record.UserScramCredential); c.Mechanism != int8(scram.SHA256) || c.Iterations != 4096 || bytes.Count(c.Salt, []byte{0}) == len(c.Salt) {
		t.Errorf("got %+v, want the default iterations and a random salt", c)
	}
}

func TestFormatRefusesInvalidOptions(t *testing.T) {
	features := func(pairs ...string) FormatOptions { return FormatOptions{Features: pairs} }
	controllers := func(format string, args ...any) FormatOptions {
		return FormatOptions{InitialControllers: fmt.Sprintf(format, args...)}
	}
	user := func(text string) FormatOptions { return FormatOptions{SCRAM: []string{text}} }
	for _, c := range []struct {
		settings string
		opts     FormatOptions
		want     string
	}{
		{dynamic, FormatOptions{}, "you must specify one of the following"},
		{dynamic, FormatOptions{Standalone: true, NoInitialControllers: true}, "mutually exclusive"},
		{oneVoter, FormatOptions{Standalone: true}, "You cannot specify controller.quorum.voters"},
		{"process.roles=broker listeners=PLAINTEXT://one:9092 " + dynamic, FormatOptions{Standalone: true}, "only controllers vote"},
		{selfFounding + " klamm.quorum.founded.file=ROOT", FormatOptions{Standalone: true}, "this would found a second one"},
		{dynamic, controllers("one"), "expected ID@HOST:PORT:DIRECTORY"},
		{dynamic, controllers("1@one:9093"), "not a valid directory ID"},
		{dynamic, controllers("1@0.0.0.0:9093:%s", directory1), "wildcard address"},
		{dynamic, controllers("1@one:9093:%s,1@two:9093:%s", directory1, directory2), "node 1 is listed twice"},
		{dynamic, controllers("1@one:9093:%s,2@two:9093:%[1]s", directory1), directory1.String() + " is listed twice"},

		{oneVoter, FormatOptions{Release: "2.8"}, "Unknown metadata.version '2.8'"},
		{oneVoter, FormatOptions{Release: "3.9", Features: []string{"metadata.version=21"}}, "to avoid ambiguity"},
		{oneVoter, FormatOptions{Release: "3.9", Features: []string{"eligible.leader.replicas.version=1"}}, "depends on metadata.version"},
		{oneVoter + " log.dirs=ROOT/a,ROOT/b", FormatOptions{Release: "3.6"}, "Multiple log directories"},
		{oneVoter, features("group.version"), "equals sign not found"},
		{oneVoter, features("group.version=one"), "unable to parse one as a short"},
		{oneVoter, features("group.version=9"), "No feature:group.version with feature level 9"},
		{oneVoter, features("metadata.version=1"), "No MetadataVersion with feature level 1"},
		{oneVoter, features("other.version=1"), "Unsupported feature: other.version"},
		{oneVoter, features("kraft.version=1"), "Cannot set kraft.version to 1"},
		{dynamic, FormatOptions{Standalone: true, Features: []string{"kraft.version=0"}}, "Cannot set kraft.version to 0"},

		{oneVoter, FormatOptions{Release: "3.4", SCRAM: []string{"SCRAM-SHA-256=[name=a,password=hunter2]"}}, "SCRAM is only supported"},
		{oneVoter, user("hunter2"), "Failed to find equals sign"},
		{oneVoter, user("PLAIN=[name=a,password=hunter2]"), "PLAIN is not supported"},
		{oneVoter, user("SCRAM-SHA-256=name=a,password=hunter2]"), "to start with ["},
		{oneVoter, user("SCRAM-SHA-256=[name=a,password=hunter2"), "to end with ]"},
		{oneVoter, user("SCRAM-SHA-256=[name=a,hunter2]"), "No equals sign found"},
		{oneVoter, user(`SCRAM-SHA-256=[name=a,password="hunter2]`), "is not closed"},
		{oneVoter, user("SCRAM-SHA-256=[name=a,pasword=hunter2]"), "Unknown SCRAM configurations: pasword"},
		{oneVoter, user("SCRAM-SHA-256=[password=hunter2]"), "You must supply 'name'"},
		{oneVoter, user("SCRAM-SHA-256=[name=a]"), "one of 'password' or 'saltedpassword'"},
		{oneVoter, user("SCRAM-SHA-256=[name=a,saltedpassword=YQ==]"), "You must supply 'salt'"},
		{oneVoter, user("SCRAM-SHA-256=[name=a,salt=YQ==,saltedpassword=hunter2]"), "Failed to decode given saltedpassword"},
		{oneVoter, user("SCRAM-SHA-256=[name=a,password=hunter2,salt=!]"), "Failed to decode given salt"},
		{oneVoter, user("SCRAM-SHA-256=[name=a,password=hunter2,iterations=many]"), "Failed to parse iterations"},
		{oneVoter, user("SCRAM-SHA-256=[name=a,password=hunter2,iterations=4095]"), "must be >= 4096"},
		{oneVoter, user("SCRAM-SHA-256=[name=a,password=hunter2,iterations=16385]"), "must be <= 16384"},
	} {
		n := newNode(t, c.settings)
		c.opts.ClusterID = clusterID
		_, err := Format(n.Config, c.opts)
		wantError(t, err, c.want)
		if _, invalid := errors.AsType[*InvalidError](err); !invalid || strings.Contains(err.Error(), "hunter2") || len(n.files()) > 0 {
			t.Errorf("%s: got %T and the files %v, want an InvalidError without the password, and no files", c.want, err, n.files())
		}
	}
}

func TestFormatChecksAllDirectoriesBeforeItWrites(t *testing.T) {
	n := newNode(t, brokerOnly+" log.dirs=ROOT/b").format(FormatOptions{})
	n.write("foreign/data", "")
	n.write("begun/"+MetadataLogDir+"/00000000000000000000.log", "")
	defer n.watch()()
	for _, c := range []struct {
		settings string
		opts     FormatOptions
		want     string
	}{
		{"log.dirs=ROOT/a,ROOT/b", FormatOptions{ClusterID: clusterID}, "already formatted for node 4"},
		{"log.dirs=ROOT/a,ROOT/b", FormatOptions{ClusterID: "other", IgnoreFormatted: true}, "belongs to cluster " + clusterID},
		{"log.dirs=ROOT/a,ROOT/b node.id=5", FormatOptions{ClusterID: clusterID, IgnoreFormatted: true}, "belongs to node 4, not to 5"},
		{"log.dirs=ROOT/a,ROOT/foreign", FormatOptions{ClusterID: clusterID, IgnoreFormatted: true}, "is not empty: it holds data"},
		{"log.dirs=ROOT/a,ROOT/begun", FormatOptions{ClusterID: clusterID}, "is not empty: it holds " + MetadataLogDir},
		{"log.dirs=ROOT/a,ROOT/${env:DIR}", FormatOptions{ClusterID: clusterID}, "unresolved reference"},
	} {
		_, err := Format(n.with(brokerOnly+" "+c.settings).Config, c.opts)
		wantError(t, err, c.want)
	}
	_, err := Format(n.with(selfFounding+" klamm.quorum.founded.file=ROOT/unmounted/founded").Config, FormatOptions{ClusterID: clusterID})
	wantError(t, err, "cannot tell whether the cluster is new")
}

func TestFormatAddsADirectoryAndKeepsTheOthers(t *testing.T) {
	n := newNode(t, oneVoter).format(FormatOptions{})
	before := n.meta("a")
	formatted, err := Format(n.with(oneVoter+" log.dirs=ROOT/a,ROOT/b").Config, FormatOptions{ClusterID: clusterID, IgnoreFormatted: true})
	if err != nil || len(formatted) != 1 || filepath.Base(formatted[0].Path) != "b" || n.meta("a") != before {
		t.Errorf("got %+v and %v, and the first directory has %+v; want only the second formatted", formatted, err, n.meta("a"))
	}
}

func TestAKilledFormatCanBeRepeatedWithOtherOptions(t *testing.T) {
	n := newNode(t, dynamic).format(FormatOptions{Standalone: true, Unattended: true})
	meta := filepath.Join(n.Dirs.Metadata, "meta.properties")
	must(t, os.Rename(meta, meta+".tmp"))
	quorum, _ := n.format(FormatOptions{NoInitialControllers: true}).bootstrap()
	if all, err := raftlog.RequiresAllVoters(n.metadataLog()); quorum.Voters != nil || all || err != nil {
		t.Errorf("the first format has left the voters %+v, or its mark: %t, %v", quorum.Voters, all, err)
	}
}
