package migrate

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// logFile matches the files from which the rest of a metadata log can be rebuilt.
var logFile = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(\d{20}\.log|\d{20}-\d{10}\.checkpoint|leader-epoch-checkpoint)$`)
})

// bootstrapFile is how a directory was formatted, so each node keeps its own.
var bootstrapFile = snapshot.ID{}.FileName()

// endOfLog is the last entry of an archive. A tar stream that breaks between two files looks complete.
const endOfLog = "end"

func isLogFile(name string) bool { return logFile().MatchString(name) && name != bootstrapFile }

// eachLogFile opens the log files of a directory in turn.
func eachLogFile(dir string, do func(name string, size int64, content io.Reader) error) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !isLogFile(e.Name()) {
			continue
		}
		f, err := os.Open(filepath.Join(dir, e.Name()))
		if err != nil {
			return err
		}
		info, err := f.Stat()
		if err == nil {
			err = do(e.Name(), info.Size(), f)
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// sendLog writes the log files of a directory as a tar archive.
func sendLog(w io.Writer, dir string) error {
	archive := tar.NewWriter(w)
	err := eachLogFile(dir, func(name string, size int64, content io.Reader) error {
		err := archive.WriteHeader(&tar.Header{Name: name, Size: size})
		if err == nil {
			_, err = io.Copy(archive, content)
		}
		return err
	})
	if err != nil {
		return err
	}
	return archive.WriteHeader(&tar.Header{Name: endOfLog})
}

// receiveLog unpacks what sendLog has written.
func receiveLog(r io.Reader, dir string) error {
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		switch {
		case err == io.EOF:
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		case h.Name == endOfLog:
			return nil
		case h.Typeflag != tar.TypeReg || !isLogFile(h.Name):
			return fmt.Errorf("received %q, which is not a file of a metadata log", h.Name)
		}
		if err := writeFile(filepath.Join(dir, h.Name), archive); err != nil {
			return err
		}
	}
}

// resetStaging returns the staging directory, empty.
func (w *workspace) resetStaging() (string, error) {
	dir := w.path(stagingDir)
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	return dir, os.Mkdir(dir, 0o755)
}

// copyOwnLog copies this node's log files into dir.
func (w *workspace) copyOwnLog(dir string) error {
	return eachLogFile(w.dir, func(name string, _ int64, content io.Reader) error {
		return writeFile(filepath.Join(dir, name), content)
	})
}

// stage completes the staging directory, which has the files of the plan's log.
func (w *workspace) stage(p plan) error {
	dir, own := w.path(stagingDir), w.state.Status
	err := withLog(dir, func(replayer *replay.Replayer, snapshots *snapshot.Store) error {
		if end, epoch := replayer.End(); (position{protocol.ControllerEpoch(epoch), end}) != p.Log {
			return fmt.Errorf("it is readable up to offset %d, but has %v", end, p.Log)
		}
		p.Digest = replayer.Image().Digest()
		cfg := raftlog.Config{
			Dir: dir, NodeID: own.Node, DirectoryID: w.meta.DirectoryID, ClusterID: own.ClusterID, Logger: zerolog.Nop(),
			Inherited: replayer.Inherit, Agreed: true, SeedEpoch: p.Epoch, StateMachine: replayer, Snapshots: snapshots,
			FirstEntry: func(protocol.ControllerEpoch) []byte { panic("the engine of a migration never runs") },
		}
		for _, v := range own.Voters {
			cfg.Voters = append(cfg.Voters, raftlog.Voter{ID: v.ID, DirectoryID: v.Directory, Endpoint: w.state.Addresses[v.ID]})
		}
		engine, err := raftlog.Open(cfg)
		if err != nil {
			return err
		}
		return engine.Close()
	})
	if err != nil {
		return fmt.Errorf("take over the metadata log of node %d: %w; %s", p.Source, err, startOver)
	}
	if bootstrap, err := os.ReadFile(w.path(bootstrapFile)); err == nil {
		if err := writeFile(filepath.Join(dir, bootstrapFile), bytes.NewReader(bootstrap)); err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := errors.Join(own.writeElection(dir, p.Epoch), w.afterChange()); err != nil {
		return err
	}
	w.state.Status.Plan = &p
	return w.advance(staged)
}

// stageObserver stages an empty log for a controller that does not vote. Its own log may end
// with records that were never committed, and it can fetch the rest again.
func (w *workspace) stageObserver() error {
	dir, err := w.resetStaging()
	if err != nil {
		return err
	}
	_, records, _, err := snapshot.ReadBootstrap(vfs.OS(), w.dir)
	if err != nil {
		return err
	}
	if err := snapshot.WriteBootstrap(vfs.OS(), dir, time.Now().UnixMilli(), snapshot.Quorum{Version: 1}, records); err != nil {
		return err
	}
	w.state.Status.Plan = &plan{Source: protocol.NoNode}
	return w.state.Status.writeElection(dir, 0)
}
