package quorum

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// selfManaged is the state of a controller with klamm.quorum.controllers, for platforms where all
// nodes share one configuration and nobody formats a disk.
//
// Such controllers start as static voters, because those found a quorum only if all of them are
// empty. The first active controller then makes the quorum dynamic. A controller that is not a
// voter adds itself, after it has removed the entry of an earlier disk with its node ID.
//
// Unlike with controller.quorum.auto.join.enable, a voter that was removed stays an observer.
// Shrinking a quorum needs that, because the voters must be removed before their nodes stop. Such
// a node is not ready, because it cannot tell whether the removal was meant to last.
type selfManaged struct {
	*controllerRole
	voted     atomic.Bool // sidefile.Voted exists
	duplicate atomic.Bool // another running node is the voter with this node's ID

	// These belong to voterRecord.run.
	founded  bool  // klamm.quorum.founded.file needs no more work
	lastSeen int64 // when the voter with this node's ID last responded, in ms
}

func (c *controllerRole) newSelfManaged() (*selfManaged, error) {
	if len(c.Config.Quorum.Controllers) == 0 {
		return nil, nil
	}
	m := &selfManaged{controllerRole: c, founded: !c.Config.Quorum.CreateFoundedFile}
	voted, err := sidefile.Voted.Exists(c.Metadata.FS, c.Metadata.Dir)
	if err != nil {
		return nil, err
	}
	m.voted.Store(voted)
	return m, nil
}

// entry reports whether the voters include this node's ID, and whether that is with its present
// directory.
func (m *selfManaged) entry() (listed, own bool) {
	voters := m.voters.all()
	i := slices.IndexFunc(voters, func(v raftlog.Voter) bool { return v.ID == m.own.ID })
	return i >= 0, i >= 0 && (m.isOwn(voters[i]) || m.voters.version() == 0)
}

func (m *selfManaged) awaitsVote() bool {
	listed, own := m.entry()
	return !own && (listed || !m.voted.Load())
}

// missingVote returns why this node is not a voter, or nil.
func (m *selfManaged) missingVote() error {
	switch _, own := m.entry(); {
	case own:
		return nil
	case m.duplicate.Load():
		return fmt.Errorf("another running controller is the voter with node.id %d; stop one of the two, or give it another ID", m.own.ID)
	case m.awaitsVote():
		return errors.New("the controller is an observer, and has not become a voter yet")
	}
	return fmt.Errorf("the controller was removed from the voters, but klamm.quorum.controllers lists it; run klamm cluster quorum add %d, or stop it and remove it from the list", m.own.ID)
}

// lostDiskSilence is how long a voter must be silent before a node with its ID may replace it.
const lostDiskSilence = 2 * time.Second

// predecessorIsGone asks the active controller whether the voter with this node's ID has stopped
// responding. Two running nodes with one ID would otherwise keep removing each other.
func (m *selfManaged) predecessorIsGone(ctx context.Context, active kmsg.Requestor) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout(m.Node))
	defer cancel()
	quorum := describeQuorum(ctx, active)
	if quorum == nil {
		return false
	}
	var now, last int64 // by the active controller's clock
	for _, v := range quorum.CurrentVoters {
		now = max(now, v.LastFetchTimestamp)
		if v.ReplicaID == int32(m.own.ID) {
			last = v.LastFetchTimestamp
		}
	}
	// A voter that has only just stopped keeps its last timestamp.
	gone := now-last > lostDiskSilence.Milliseconds()
	m.duplicate.Store(!gone && (m.duplicate.Load() || (m.lastSeen > 0 && last > m.lastSeen)))
	m.lastSeen = last
	return gone
}

// unsettled reports whether this node expects a change of the voters soon.
func (m *selfManaged) unsettled() bool {
	return !m.voted.Load() || !m.caughtUp.Load() || m.awaitsVote()
}

var quorumStateTask = failure.Task{
	Work: "record the state of the quorum",
	Step: host.CheckMetadataDir + ", and of klamm.quorum.founded.file if that is set",
}

// recordProgress updates sidefile.Voted and klamm.quorum.founded.file.
func (m *selfManaged) recordProgress() {
	if !m.caughtUp.Load() {
		return
	}
	err := errors.Join(m.recordFounding(), m.recordVote())
	m.Tasks.Report(quorumStateTask, err)
	if err != nil {
		m.RequestLog.Warn().Err(err).Msg("cannot record the state of the quorum; retrying")
	}
}

func (m *selfManaged) recordFounding() error {
	if m.founded {
		return nil
	}
	// All controllers may create the file at once, and only its existence counts.
	path := m.Config.Quorum.FoundedFile
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.WriteFile(path, nil, 0o644); err == nil {
			err = vfs.OS().SyncDir(filepath.Dir(path))
		}
	}
	m.founded = err == nil
	return err
}

func (m *selfManaged) recordVote() (err error) {
	listed, own := m.entry()
	if !listed || m.voters.version() == 0 || own == m.voted.Load() {
		return nil
	}
	if own {
		err = sidefile.Voted.Create(m.Metadata.FS, m.Metadata.Dir)
	} else {
		// An earlier disk is back. It must add itself once it has removed its successor.
		err = sidefile.Voted.RemoveUnsynced(m.Metadata.FS, m.Metadata.Dir)
	}
	if err == nil {
		m.voted.Store(own)
	}
	return err
}

// upgradeRequest returns the request that makes a static quorum dynamic, if it is this node's turn.
func (m *selfManaged) upgradeRequest() kmsg.Request {
	if leadership, _ := m.engine.Leadership(); !leadership.Leading || !m.caughtUp.Load() {
		return nil
	}
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis = int32(registrationTimeout.Milliseconds())
	const upgrade = 1 // as opposed to the two kinds of downgrade
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature.KRaftVersion, MaxVersionLevel: 1, UpgradeType: upgrade}}
	return req
}
