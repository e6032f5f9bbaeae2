package metadatacmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/protocol"
)

// This file decides which arguments and flags name files.

// fileList holds the paths of the directory or the files to read. It is nil for a cluster or a backup.
type fileList []string

const standardInput = "-"

// cutFiles separates the files from the other arguments. Unless a flag names the source, the first
// argument is a file if it exists or if the arguments name no object. So a mistyped directory is an
// error, and not a question to the cluster.
func (f *metadataFlags) cutFiles(cmd *cobra.Command, args []string, namesObject bool) (_ fileList, rest []string, _ error) {
	files, err := f.filesOfFlags(cmd)
	switch {
	case err != nil || len(args) == 0 || f.namesBackup():
		return files, args, err
	case f.readsNode && !namesObject && looksLikeFile(args[0]):
		return nil, nil, cli.Usagef("%s takes either a directory (%s) or --config, not both", cmd.CommandPath(), args[0])
	case cli.NamesCluster(cmd) && !namesObject && cli.PathExists(args[0]):
		return nil, nil, cli.Usagef("%s takes either a directory (%s) or a cluster, not both", cmd.CommandPath(), args[0])
	case f.readsNode || cli.NamesCluster(cmd):
		return files, args, nil
	case files != nil: // the shell expands --files DIR/* to further arguments
	case !namesObject || args[0] == standardInput || cli.PathExists(args[0]) || hasLogFileName(args[0]):
		files, args = splitFiles(args[0]), args[1:]
	default:
		warnIfLikeFile(cmd, args[0])
		return nil, args, nil
	}
	for len(args) > 0 && files.continuesWith(cmd, args) {
		files, args = append(files, splitFiles(args[0])...), args[1:]
	}
	if len(args) > 0 && hasLogExtension(files[0]) {
		warnIfLikeFile(cmd, args[0])
	}
	return files.withoutAuxiliary(cmd), args, nil
}

// warnIfLikeFile explains the error that follows if a name such as copy.log was meant as a file.
func warnIfLikeFile(cmd *cobra.Command, name string) {
	if hasLogExtension(name) && !isTreePath(name) {
		cli.Warnf(cmd, "there is no file %s, so it is taken as topics/%[1]s", name)
	}
}

// cutFilesBeforeName is cutFiles for a command that needs a name. A single argument is that name, even
// if it is also a relative path.
func (f *metadataFlags) cutFilesBeforeName(cmd *cobra.Command, args []string) (_ fileList, rest []string, _ error) {
	if len(args) == 1 {
		files, err := f.filesOfFlags(cmd)
		return files, args, err
	}
	return f.cutFiles(cmd, args, isName(cmd, args))
}

// onlyFiles is cutFiles for a command that takes no name.
func (f *metadataFlags) onlyFiles(cmd *cobra.Command, args []string) (fileList, error) {
	files, rest, err := f.cutFiles(cmd, args, false)
	switch {
	case err != nil || len(rest) == 0:
		return files, err
	case f.namesBackup():
		return nil, cli.NoArgs(cmd, rest)
	}
	return nil, cli.Usagef("%s covers the whole state, and takes no argument but a directory or files; see %[1]s --help", cmd.CommandPath())
}

// filesOfFlags returns the files of --files, or the directory of the node that --config describes. It
// must precede namesBackup, because it decides whether --config stands for the backup.
func (f *metadataFlags) filesOfFlags(cmd *cobra.Command) (files fileList, _ error) {
	node := f.backup.Node()
	switch {
	case len(f.fileLists) > 0 && (cli.NamesCluster(cmd) || f.namesBackup()):
		return nil, cli.Usagef("%s takes either --files or another source, not both", cmd.CommandPath())
	case len(f.fileLists) > 0:
		for _, list := range f.fileLists {
			files = append(files, splitFiles(list)...)
		}
		return files.withoutAuxiliary(cmd), nil
	case !node.Named() || f.backup.Store != "" || cmd.Flags().Changed("remote-dir"):
		return nil, nil
	case cli.NamesCluster(cmd):
		return nil, cli.Usagef("%s takes either a node's --config or a cluster, not both; for a client's properties, use --command-config", cmd.CommandPath())
	}
	cfg, _, err := node.LoadGuarded(cmd) // a node that cannot start still has its files
	if err != nil || (f.canReadBackup && cfg.Remote.URL != "") {
		return nil, err
	}
	f.readsNode = true
	fmt.Fprintln(cmd.ErrOrStderr(), "klamm: reading the node's files in", termsafe.Line(cfg.Dirs.Metadata))
	return fileList{cfg.Dirs.Metadata}, nil
}

// splitFiles splits a list of paths at its commas, as kafka-dump-log does, unless the whole is a path.
func splitFiles(list string) fileList {
	paths := strings.FieldsFunc(list, func(c rune) bool { return c == ',' })
	// cli.PathExists would accept a list that is too long to be a path.
	if _, err := os.Stat(list); err == nil || len(paths) == 0 {
		return fileList{list}
	}
	return paths
}

// continuesWith reports whether the first of the arguments is a further file. Most file names are valid
// topic names too, so "DIR orders" must name the topic even if there is a file orders.
func (l fileList) continuesWith(cmd *cobra.Command, args []string) bool {
	switch next := args[0]; {
	case hasLogFileName(next) || !isName(cmd, args):
		return looksLikeFile(next)
	case next == standardInput:
		return hasLogExtension(l[0])
	case isTreePath(next) || !cli.PathExists(next):
		return false
	case len(l) > 1 || (hasLogExtension(next) && hasLogExtension(l[0])):
		return true
	default:
		return filepath.Ext(next) != "" && filepath.Ext(next) == filepath.Ext(l[0])
	}
}

// withoutAuxiliary leaves out the indexes and other files that DIR/* lists beside a log, and says so.
// A path that does not exist stays, so that reading it fails.
func (l fileList) withoutAuxiliary(cmd *cobra.Command) (kept fileList) {
	isLog := func(path string) bool {
		return hasLogFileName(path) || filepath.Base(path) == protocol.TopicPartition{Topic: protocol.MetadataTopic}.String()
	}
	logDirs := map[string]bool{}
	for _, path := range l {
		if isLog(path) {
			logDirs[filepath.Dir(path)] = true
		}
	}
	var skipped []string
	for _, path := range l {
		if logDirs[filepath.Dir(path)] && !isLog(path) && !hasLogExtension(path) && cli.PathExists(path) {
			skipped = append(skipped, filepath.Base(path))
		} else {
			kept = append(kept, path)
		}
	}
	if len(skipped) > 0 {
		cli.Warnf(cmd, "skipped %d file(s) whose names do not end in .log or .checkpoint: %s", len(skipped),
			grammar.FirstNames(skipped, maxListedNames))
	}
	return kept
}

// maxListedNames keeps a warning about many files short.
const maxListedNames = 3

// warnOnce prints a warning unless it was printed before. A command may open the same files several times.
func (f *metadataFlags) warnOnce(cmd *cobra.Command, warning string) {
	if !slices.Contains(f.warnings, warning) {
		f.warnings = append(f.warnings, warning)
		cli.Warnf(cmd, "%s", warning)
	}
}

// warnOnceIfSeveralDirs warns about files that may belong to different clusters. The epochs reveal only
// some such mixtures.
func (f *metadataFlags) warnOnceIfSeveralDirs(cmd *cobra.Command, files fileList) {
	var dirs []string
	for _, path := range files {
		dir, err := filepath.Abs(filepath.Dir(path))
		if err == nil && hasLogFileName(path) && cli.PathExists(path) && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	if len(dirs) > 1 {
		f.warnOnce(cmd, fmt.Sprintf("the files come from %d directories (%s); the result is wrong unless they belong to one cluster",
			len(dirs), grammar.FirstNames(dirs, maxListedNames)))
	}
}

// warnOnceIfRenamed warns about a file that may be a snapshot. Only its name had its offset, so its records are counted instead.
func (f *metadataFlags) warnOnceIfRenamed(cmd *cobra.Command, files fileList) {
	for _, path := range files {
		info, err := os.Stat(path)
		isRenamed := err == nil && info.Mode().IsRegular() && !hasLogFileName(path) && filepath.Ext(path) != ".log"
		if isRenamed {
			f.warnOnce(cmd, fmt.Sprintf("if %s is a snapshot, the printed offsets are wrong; only its original name, OFFSET-EPOCH.checkpoint, has its offset", path))
		}
	}
}

// looksLikeFile reports whether an argument that is no object was meant as files or a directory.
func looksLikeFile(arg string) bool {
	return slices.ContainsFunc(splitFiles(arg), func(path string) bool {
		hasPathPrefix := strings.HasPrefix(path, "/") || strings.HasPrefix(path, ".")
		return cli.PathExists(path) || ((hasPathPrefix || hasLogExtension(path)) && !isTreePath(path))
	})
}

func hasLogExtension(path string) bool {
	return strings.HasSuffix(path, ".log") || strings.HasSuffix(path, ".checkpoint")
}

// hasLogFileName reports whether a path is named like a segment or a snapshot, even with a wrong number
// of digits. The extension alone is not enough, because audit.log is a likely name for a topic.
func hasLogFileName(path string) bool {
	stem := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	return hasLogExtension(path) && strings.HasPrefix(stem, "000") && strings.Trim(stem, "0123456789-") == ""
}
