package offline

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

const (
	clusterID = "a2xhbW0tb2ZmbGluZS0wMQ"
	// firstSegment is the path of the metadata log's segment below a node's root.
	firstSegment = "a/" + MetadataLogDir + "/00000000000000000000.log"

	// These are settings for newNode. No test opens a socket.
	oneVoter    = "controller.quorum.voters=1@one:9093"
	threeVoters = "controller.quorum.voters=1@one:9093,2@two:9093,3@three:9093"
	dynamic     = "controller.quorum.bootstrap.servers=one:9093"
	brokerOnly  = "node.id=4 process.roles=broker listeners=PLAINTEXT://four:9092 " + threeVoters
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}

// node is a configuration whose directories are below a root of their own.
type node struct {
	*config.Config
	t    *testing.T
	root string
}

// newNode configures node 1 with both roles and the log directory ROOT/a. The settings override
// that. They are KEY=VALUE pairs, separated by spaces.
func newNode(t *testing.T, settings string) node { return node{t: t, root: t.TempDir()}.with(settings) }

// with returns a node that has the same root and other settings.
func (n node) with(settings string) node {
	n.t.Helper()
	text := "node.id=1 process.roles=broker,controller listeners=PLAINTEXT://one:9092,CONTROLLER://one:9093 controller.listener.names=CONTROLLER log.dirs=ROOT/a " + settings
	props, err := properties.Parse(strings.NewReader(strings.NewReplacer(" ", "\n", "ROOT", n.root).Replace(text)))
	must(n.t, err)
	n.Config, err = config.Parse("server.properties", props)
	must(n.t, err)
	return n
}

// format formats the node, by default for clusterID.
func (n node) format(opts FormatOptions) node {
	n.t.Helper()
	if opts.ClusterID == "" {
		opts.ClusterID = clusterID
	}
	_, err := Format(n.Config, opts)
	must(n.t, err)
	return n
}

func (n node) metadataLog() string { return filepath.Join(n.Dirs.Metadata, MetadataLogDir) }

// write creates a file below the root.
func (n node) write(name, content string) {
	path := filepath.Join(n.root, name)
	must(n.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)))
}

// writeLog gives the node a metadata log of one epoch, with the metadata.version and further records.
func (n node) writeLog(epoch protocol.ControllerEpoch, records ...record.Record) node {
	records = append([]record.Record{&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)}}, records...)
	n.write(firstSegment, string(record.EncodeBatch(records, feature.Latest, 0, epoch, 1000)))
	return n
}

// files returns the contents of all files below the root.
func (n node) files() map[string]string {
	all := make(map[string]string)
	must(n.t, filepath.WalkDir(n.root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		all[path] = string(content)
		return err
	}))
	return all
}

// watch returns a function that fails the test if a file has changed since.
func (n node) watch() (wantUnchanged func()) {
	before := n.files()
	return func() {
		n.t.Helper()
		if !maps.Equal(n.files(), before) {
			n.t.Errorf("the files below %s have changed", n.root)
		}
	}
}
