package migrate

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// Options are what Node needs besides the configuration.
type Options struct {
	// LoadSecurity loads the node's TLS and SASL settings. The image has the SCRAM credentials.
	LoadSecurity func(*metadata.Image) (Security, error)
	// Progress, if set, is told what the node is doing or waiting for.
	Progress func(message string)

	afterChange func() error
}

// Result says what Node or Revert has done.
type Result struct {
	Node int32 `json:"node"`
	// Changed is false for a broker, and for a controller that was in the wanted state already.
	Changed bool `json:"changed"`
	// EndOffset is the end of the metadata log, if it was changed.
	EndOffset int64 `json:"endOffset,omitempty"`
	// Backup is the directory with the files that were replaced.
	Backup string `json:"backup,omitempty"`
}

// Node prepares the directories of a stopped Kafka node for klamm. On a voter it waits, until
// ctx ends, for Node to run on all other voters. After an error or a crash, it can be repeated.
func Node(ctx context.Context, cfg *config.Config, opts Options) (*Result, error) {
	if opts.Progress == nil {
		opts.Progress = func(string) {}
	}
	isLockedInThisBoot := lockedInThisBoot(cfg)
	w, err := openWorkspace(cfg, opts.afterChange)
	if err != nil {
		return nil, err
	}
	defer w.close()
	if err := w.recordBoots(isLockedInThisBoot); err != nil {
		return nil, err
	}
	switch {
	case w.state != nil && w.state.isRevert():
		return nil, CheckIdle(cfg)
	case w.state == nil || w.state.Phase == offered || w.state.Phase == staged:
		if err := w.prepare(ctx, opts); err != nil {
			return nil, err
		}
	}
	result := &Result{Node: int32(cfg.Node.ID)}
	if w.state == nil {
		return result, nil
	}
	result.Changed, result.EndOffset, result.Backup = true, w.state.Status.Plan.Log.EndOffset, w.path(kafkaBackup)
	return result, w.install()
}

// prepare checks the node and reaches the phase agreed. It leaves the state nil if there is
// nothing to convert.
func (w *workspace) prepare(ctx context.Context, opts Options) error {
	report, err := CheckFiles(w.cfg)
	if err != nil {
		return err
	}
	if len(report.Blockers) > 0 {
		return fmt.Errorf("node %d cannot be migrated:\n  %s", w.meta.NodeID, strings.Join(report.Blockers, "\n  "))
	}
	img := metadata.Empty()
	if w.cfg.Node.IsController {
		if img, err = inspect.Load(w.dir, inspect.At{}); err != nil {
			return fmt.Errorf("%w; the controller must have run in its quorum before", err)
		}
	}
	security, err := opts.LoadSecurity(img)
	if err != nil || !w.cfg.Node.IsController {
		return err
	}
	if w.state == nil {
		if err := w.offer(); err != nil || w.state == nil {
			return err
		}
	}
	if w.isVoter() {
		err = w.agree(ctx, newNetwork(w, security, img), opts.Progress)
	} else {
		err = w.stageObserver()
	}
	if err != nil {
		return err
	}
	return w.advance(agreed)
}

// offer freezes a log that Kafka has written.
func (w *workspace) offer() (err error) {
	if converted, err := w.hasRaftStore(); converted || err != nil {
		return err
	}
	if w.state, err = w.describe(); err != nil {
		return err
	}
	election, _, err := raftlog.ReadElection(w.dir)
	if err != nil {
		return err
	}
	slices.Sort(election.Voters)
	s := w.state.Status
	// An observer can learn an epoch before it has fetched the record that names the voters.
	isEmptyObserver := !w.isVoter() && s.Log.EndOffset == 0
	switch {
	case isEmptyObserver && s.Epoch == 0:
		w.state = nil // it has never reached the quorum, or was converted and has not run yet
		return nil
	case len(s.Voters) == 0 && (!isEmptyObserver || len(election.Voters) > 0):
		return fmt.Errorf("the quorum is static, and %s has no controller.quorum.voters; list all voters there. "+
			"If this node is neither a voter nor a broker, move its directory aside instead, and run klamm storage format --no-initial-controllers", w.cfg.File)
	case s.isStatic() && election.Voters != nil && !slices.Equal(election.Voters, s.voterIDs()):
		// A node that named only itself would become a second quorum.
		return fmt.Errorf("%s names the voters %s, but the node last ran with %s; correct controller.quorum.voters",
			w.cfg.File, offline.JoinIDs(s.voterIDs(), ","), offline.JoinIDs(election.Voters, ","))
	case w.meta.DirectoryID == protocol.ZeroUUID:
		return fmt.Errorf("%s has no directory.id; upgrade the node to Kafka 3.9 or later first", w.cfg.Dirs.Metadata)
	}
	// The backup of an earlier migration must not mix with this one's.
	if err := os.RemoveAll(w.path(kafkaBackup)); err != nil {
		return err
	}
	return w.advance(offered)
}

// install replaces Kafka's files with the staged ones.
func (w *workspace) install() error {
	notState := func(name string) bool { return name != sidefile.QuorumState.Name }
	if w.state.Phase == agreed {
		if err := w.move(w.dir, w.path(kafkaBackup), notState); err != nil {
			return err
		}
		if w.state.Original != nil {
			if err := writeFile(w.path(kafkaBackup, sidefile.QuorumState.Name), bytes.NewReader(w.state.Original)); err != nil {
				return err
			}
		}
		if err := w.advance(saved); err != nil {
			return err
		}
	}
	if err := w.move(w.path(stagingDir), w.dir, notState); err != nil {
		return err
	}
	if err := w.move(w.path(stagingDir), w.dir, func(name string) bool { return name == sidefile.QuorumState.Name }); err != nil {
		return err
	}
	w.state = nil
	return os.Remove(w.path(stagingDir))
}
