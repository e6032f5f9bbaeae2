package bundle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/logfile/dirname"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/storage/vfs"
)

// Node returns the parts that come from the files of a node on this machine, which need not be
// running. The arguments are those of config.Load.
func Node(file string, env, overrides []string) []Part {
	load := sync.OnceValues(func() (*config.Config, error) {
		cfg, err := config.Load(file, env, overrides)
		if guarded, ok := errors.AsType[*config.GuardError](err); ok {
			return guarded.Config, nil
		}
		return cfg, err
	})
	ofDirs := func(name string, write func(io.Writer, config.Dirs) error) Part {
		return Part{name: name, collect: func(_ context.Context, w io.Writer) error {
			cfg, err := load()
			if err != nil {
				return err
			}
			return write(w, cfg.Dirs)
		}}
	}
	return []Part{
		{name: "node/config.txt", collect: func(_ context.Context, w io.Writer) error { return writeConfig(w, file, env, overrides) }},
		{name: "node/system.txt", collect: writeSystem},
		jsonPart("node/storage.json", func(context.Context) (*offline.Info, error) {
			cfg, err := load()
			if err != nil {
				return nil, err
			}
			return describeStorage(cfg)
		}),
		ofDirs("node/quorum.txt", writeQuorum),
		ofDirs("node/files.txt", writeFileList),
		ofDirs("node/metadata.txt", func(w io.Writer, dirs config.Dirs) error {
			img, err := inspect.Load(dirs.Metadata, inspect.At{})
			if err != nil {
				return err
			}
			return writeImage(w, img)
		}),
		ofDirs("node/metadata-log.txt", func(w io.Writer, dirs config.Dirs) error {
			return inspect.DumpMatching(w, dirs.Metadata, inspect.Options{Format: inspect.CompactFormat}, inspect.Filter{SkipNoOps: true})
		}),
	}
}

// describeStorage redacts the messages, which can quote the configuration.
func describeStorage(cfg *config.Config) (*offline.Info, error) {
	info, err := offline.Describe(cfg, offline.Invocation{})
	if err != nil {
		return nil, err
	}
	for _, messages := range [][]string{info.Warnings, info.Problems} {
		for i, message := range messages {
			messages[i] = string(redact([]byte(message)))
		}
	}
	return info, nil
}

// writeConfig lists the settings as they were written, also if they are invalid. It resolves no
// references to config providers, and drops comments, which often hold an old password.
func writeConfig(w io.Writer, file string, env, overrides []string) error {
	for _, override := range overrides {
		key, value, _ := strings.Cut(override, "=")
		fmt.Fprintln(w, "override:", setting(key, value))
	}
	for _, p := range config.FromEnvironment(env) {
		fmt.Fprintln(w, "environment:", setting(p.Key, p.Value))
	}
	if file == "" {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	props, err := properties.Parse(f)
	for _, p := range props {
		fmt.Fprintf(w, "line %d: %s\n", p.Line, setting(p.Key, p.Value))
	}
	return err
}

// writeQuorum leaves out Raft's store, whose entries are metadata records with their secrets.
func writeQuorum(w io.Writer, dirs config.Dirs) error {
	q, err := inspect.LoadQuorum(dirs.Metadata)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "running: %t\nelection: %+v\ndynamic: %t\nvoters: %+v\n", q.Running, q.Election, q.Dynamic, q.Members)
	fmt.Fprintf(w, "log: offsets %d to %d, last epoch %d, %d not applied\n", q.StartOffset, q.EndOffset, q.LastEpoch, q.Unapplied)
	if q.StoreErr != nil {
		fmt.Fprintln(w, "Raft's store was not read:", q.StoreErr)
	}
	return nil
}

// writeFileList opens no file. It lists all that it can, and returns the first error.
func writeFileList(w io.Writer, dirs config.Dirs) (first error) {
	for _, dir := range dirs.All() {
		bytes, freeBytes, spaceErr := vfs.Space(vfs.OS(), dir)
		inodes, freeInodes, inodesErr := system.Inodes(dir)
		if spaceErr == nil && inodesErr == nil { // otherwise the walk fails too
			fmt.Fprintf(w, "%s: %d of %d bytes free, %d of %d inodes free\n", dir, freeBytes, bytes, freeInodes, inodes)
		}
		// With the slash, the walk follows a directory that is a symbolic link.
		top := dir + "/"
		_ = filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error { // the function returns no error
			var info fs.FileInfo
			if err == nil {
				info, err = entry.Info()
			}
			switch {
			case err == nil:
				fmt.Fprintf(w, "%v %12d %s %s\n", info.Mode(), info.Size(), info.ModTime().UTC().Format(time.RFC3339), termsafe.Line(path))
			case path != top && errors.Is(err, fs.ErrNotExist): // a running node has deleted it
			case dirname.OfFileSystem(filepath.Base(path)): // only root may read lost+found
			default:
				fmt.Fprintln(w, termsafe.Line(err.Error()))
				first = cmp.Or(first, err)
			}
			return nil
		})
	}
	return first
}

func writeSystem(_ context.Context, w io.Writer) error {
	fmt.Fprintf(w, "%s/%s, %d CPUs\n", runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	for _, path := range []string{
		"/proc/version", "/proc/uptime", "/proc/loadavg", "/proc/meminfo", "/proc/diskstats",
		"/proc/pressure/cpu", "/proc/pressure/io", "/proc/pressure/memory", "/sys/fs/cgroup/cpu.max", "/sys/fs/cgroup/memory.max",
	} {
		if text, err := os.ReadFile(path); err == nil { // not every system has each
			fmt.Fprintf(w, "\n%s:\n%s", path, text)
		}
	}
	return nil
}
