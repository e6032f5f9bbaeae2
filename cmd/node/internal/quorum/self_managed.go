package quorum

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/host"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// votedFile marks a metadata directory that has been a voter.
const votedFile = "klamm.voted"

// selfManaged is the state of a controller with klamm.quorum.controllers, for platforms where all
// nodes share one configuration and nobody formats a disk.
//
// Such controllers start as static voters, because those found a quorum only if all of them are
// empty. The first active controller then makes the quorum dynamic. A controller that is not a
// voter adds itself, after it has removed the entry of an earlier disk with its node ID.
//
// Unlike with controller.quorum.auto.join.enable, a voter that was removed stays an observer.
// Shrinking a quorum needs that, because the voters must be removed before their nodes stop.
type selfManaged struct {
	*controllerRole
	voted   atomic.Bool // votedFile exists
	founded bool        // klamm.quorum.founded.file needs no more work; belongs to voterRecord.run
}

func (c *controllerRole) newSelfManaged() (*selfManaged, error) {
	if len(c.Config.Quorum.Controllers) == 0 {
		return nil, nil
	}
	m := &selfManaged{controllerRole: c, founded: c.Config.Quorum.FoundedFile == ""}
	_, err := os.Stat(filepath.Join(c.Metadata.Dir, votedFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	m.voted.Store(err == nil)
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

// unsettled reports whether this node expects a change of the voters soon.
func (m *selfManaged) unsettled() bool {
	return !m.voted.Load() || !m.caughtUp.Load() || m.awaitsVote()
}

// recordProgress updates votedFile and klamm.quorum.founded.file.
func (m *selfManaged) recordProgress() {
	if !m.caughtUp.Load() {
		return
	}
	if err := errors.Join(m.recordFounding(), m.recordVote()); err != nil {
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
	// On a read-only volume, such as a ConfigMap, the platform provides the file.
	if m.founded = err == nil || errors.Is(err, syscall.EROFS); m.founded {
		return nil
	}
	return err
}

func (m *selfManaged) recordVote() (err error) {
	listed, own := m.entry()
	if !listed || m.voters.version() == 0 || own == m.voted.Load() {
		return nil
	}
	if own {
		err = host.ReplaceFile(m.Metadata.Dir, votedFile, nil)
	} else {
		// An earlier disk is back. It must add itself once it has removed its successor.
		err = os.Remove(filepath.Join(m.Metadata.Dir, votedFile))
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
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature.KRaftVersion, MaxVersionLevel: 1, UpgradeType: int8(admin.Upgrade)}}
	return req
}
