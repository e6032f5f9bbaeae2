package nodecmd

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/admin/migrate"
	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/internal/nodedirs"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// checkStart makes the checks that klamm server makes after it has read its configuration. It
// takes no lock, so the node may be running.
func (r *configReport) checkStart(cfg *config.Config, overrides []string) error {
	format, err := planFormat(cfg, zerolog.Nop())
	if err == nil {
		err = errors.Join(checkMetricsPort(cfg), r.checkAuditLog(cfg), r.checkDirs(cfg, invocation(overrides), format != nil))
	}
	if err == nil {
		err = errors.Join(nodedirs.CheckNames(cfg), nodedirs.CheckVoters(cfg))
	}
	if err != nil {
		return cli.Usage(err)
	}
	return nil
}

// checkMetricsPort refuses a metrics listener that takes the address of another listener.
func checkMetricsPort(cfg *config.Config) error {
	host, port, err := net.SplitHostPort(cfg.Telemetry.MetricsListener)
	if err != nil || port == "0" || cfg.Startup.ImageDefaults { // the image's default moves to a free port
		return nil
	}
	for _, l := range slices.Concat(cfg.Listeners.Broker, cfg.Listeners.Controller) {
		if strconv.Itoa(int(l.Port)) == port && hostsCollide(l.Host, host) {
			return fmt.Errorf("%s: klamm.metrics.listener has port %s, as the listener %s has; give it another", cfg.File, port, l.Name)
		}
	}
	return nil
}

// hostsCollide reports whether listeners on two hosts cannot share a port. It resolves a name to the
// address that a listener would bind.
func hostsCollide(a, b string) bool {
	if a == b || a == "" || b == "" {
		return true
	}
	var ips [2]net.IP
	for i, host := range []string{a, b} {
		if addr, err := net.ResolveIPAddr("ip", host); err == nil { // the name may be known only where the node runs
			ips[i] = addr.IP
		}
		if ips[i].IsUnspecified() {
			return true
		}
	}
	return ips[0] != nil && ips[0].Equal(ips[1])
}

func (r *configReport) checkAuditLog(cfg *config.Config) error {
	path := cfg.Authorization.AuditLog
	if path == "" {
		return nil
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return fmt.Errorf("%s: the audit log %s is a directory; name a file", cfg.File, path)
	}
	switch dir := filepath.Dir(path); {
	case cli.PathExists(dir):
	case cli.PathExists(cfg.Dirs.Metadata):
		return fmt.Errorf("%s: the audit log cannot be opened: %s: no such file or directory", cfg.File, dir)
	default: // it may be created with the log directories
		r.Notes = append(r.Notes, fmt.Sprintf("the node does not start until %s exists, the directory of its audit log", dir))
	}
	return nil
}

// checkDirs checks the node's directories. Those that only await their format or migration are no
// error, because a configuration is checked before these steps.
func (r *configReport) checkDirs(cfg *config.Config, in offline.Invocation, formatsItself bool) error {
	var empty []string
	var used []*storage.Dir
	var current nodedirs.List
	known := nodedirs.ReadList(cfg.Dirs.All())
	for _, dir := range cfg.Dirs.All() {
		state, err := offline.InspectDir(dir)
		switch {
		case errors.Is(err, fs.ErrPermission):
			r.Notes = append(r.Notes, fmt.Sprint("the directories were not checked; run the command as the node's user: ", err))
			return nil
		case err != nil && dir == cfg.Dirs.Metadata:
			return err
		case err != nil:
			r.Warnings = append(r.Warnings, fmt.Sprintf("the node will take %s offline: %v", dir, err))
			continue
		case state.Kind == offline.DirEmpty && strings.Contains(dir, "${"):
			return fmt.Errorf("the directory %s contains an unresolved reference; set config.providers as docs/reference/configs.md#config-providers describes", dir)
		case state.Kind == offline.DirEmpty:
			empty = append(empty, dir)
			continue
		}
		if err := r.checkUsedDir(cfg, dir, state, in); err != nil {
			return err
		}
		if cfg.Node.IsBroker && slices.Contains(cfg.Dirs.Log, dir) && bootfile.MountOf(dir, vfs.Device(vfs.OS(), dir)) == "" {
			r.Notes = append(r.Notes, dir+" "+bootfile.UnknownMount)
		}
		if state.Meta.DirectoryID == protocol.ZeroUUID { // the start gives it one
			state.Meta.DirectoryID = protocol.NewUUID()
		}
		used = append(used, storage.OfflineDir(vfs.OS(), dir, state.Meta, errors.New("it is only being checked")))
		current = append(current, nodedirs.Dir{Path: nodedirs.Absolute(dir), ID: state.Meta.DirectoryID})
	}
	switch {
	case len(empty) == 0 || formatsItself:
	case len(used) == 0:
		r.Notes = append(r.Notes, fmt.Sprintf("%s is not formatted yet; run klamm storage format before the first start", strings.Join(empty, ", ")))
	default:
		r.Warnings = append(r.Warnings, fmt.Sprintf("the node does not start until %s is formatted like its other directories; "+
			"check that the disk is mounted, and run klamm storage format --ignore-formatted if it is new", strings.Join(empty, ", ")))
	}
	if len(used) == 0 || slices.Contains(empty, cfg.Dirs.Metadata) {
		return storage.CheckDirs(used)
	}
	if id, variable := envClusterID(); id != "" && id != used[0].MetaProperties().ClusterID {
		r.Notes = append(r.Notes, fmt.Sprintf("%s is ignored, because the directories are formatted for cluster %s", variable, used[0].MetaProperties().ClusterID))
	}
	if err := errors.Join(storage.CheckDirs(used), migrate.CheckIdle(cfg)); err != nil {
		return err
	}
	_, err := nodedirs.Check(cfg, known, current)
	return err
}

// checkUsedDir is the start's check of one directory that is not empty.
func (r *configReport) checkUsedDir(cfg *config.Config, dir string, state offline.DirState, in offline.Invocation) error {
	alone := *cfg
	alone.Dirs.Metadata, alone.Dirs.Log = dir, nil
	err := offline.CheckStart(&alone, in)
	in.Migrating = true
	if err == nil || offline.CheckStart(&alone, in) != nil {
		return err
	}
	if state.NoRaftStore && dir == cfg.Dirs.Metadata {
		r.Notes = append(r.Notes, "the node does not start yet: "+err.Error())
	}
	return nil
}
