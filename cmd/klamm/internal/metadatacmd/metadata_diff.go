package metadatacmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/changes"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
)

type diffFlags struct {
	metadataFlags
	fields bool
}

// state is one side of a diff. It has no files for the cluster or the backup.
type state struct {
	files  fileList
	moment string
}

func newDiffCommand() *cobra.Command {
	flags := diffFlags{metadataFlags: metadataFlags{canReadBackup: true}}
	cmd := &cobra.Command{
		Use:   "diff FROM [TO] [NAME] | [DIR|FILE...] [NAME] --from MOMENT",
		Short: "Compare two states of the cluster metadata",
		Long: `Print a line for each object that differs between two states, with the cause of its last
change. Objects with one cause share a line. --fields and --json print every value instead.

Give the states with --from and --to, or as arguments. Such an argument is a directory, or
files separated by commas, optionally followed by @OFFSET, @TIME or @DURATION. One that
starts with @ is read from the running cluster, --files or --config, and TO then defaults
to @now. No causes are shown if the two states come from different places.` + namesHelp + sourceHelp + backupHelp,
		Example: `  klamm metadata diff --from 10m
  klamm metadata diff -b localhost:9092 @1200 @1300 topics/orders
  klamm metadata diff --fields /var/lib/klamm/data@1200 /var/lib/klamm/data
  klamm metadata diff /backup/00000000000000001200-0000000003.checkpoint /var/lib/klamm/data`,
		RunE: flags.run,
	}
	flags.register(cmd, "print one JSON object")
	flags.registerRange(cmd)
	cmd.Flags().BoolVar(&flags.fields, "fields", false, "print every value that differs")
	return cmd
}

func (f *diffFlags) run(cmd *cobra.Command, args []string) error {
	states, rest, err := f.parseStates(cmd, args)
	if err != nil {
		return err
	}
	name, err := parsePath(cmd, rest)
	if err != nil {
		return err
	}
	var images [2]*metadata.Image
	for i, s := range states {
		f.moment = s.moment
		if images[i], err = readMetadata(cmd, &f.metadataFlags, s.files, name.readImage); err != nil {
			return err
		}
	}
	from, to := images[0], images[1]
	diff, err := changes.Compare(from, to, name.String())
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if f.JSON {
		return inspect.ShowChangesJSON(out, from, to, diff.Fields())
	}
	if f.fields {
		return inspect.ShowChanges(out, from, to, diff.Fields())
	}
	var all []changes.Change
	if isBackup := states[0].files == nil && f.namesBackup(); isBackup || !slices.Equal(states[0].files, states[1].files) {
		all, err = diff.Changes(nil)
	} else {
		err = f.withLog(cmd, states[0].files, func(read logReader) (err error) {
			all, err = readLog(read, diff.Changes)
			return err
		})
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(out, inspect.DiffHeading(from, to))
	return changes.WriteLines(out, changes.Fold(all))
}

// parseStates returns the two states, and the arguments after them.
func (f *diffFlags) parseStates(cmd *cobra.Command, args []string) (states [2]state, rest []string, _ error) {
	if cmd.Flags().Changed("from") || cmd.Flags().Changed("to") {
		return f.statesOfFlags(cmd, args)
	}
	// A second argument is a state if it can be one, as it was before diff took a name.
	if len(args) > 0 && strings.HasPrefix(args[0], "@") && (len(args) == 1 || (!isState(args[1]) && isName(cmd, args[1:]))) {
		args = slices.Insert(slices.Clone(args), 1, "@now")
	}
	if len(args) < 2 {
		return states, nil, cli.Usagef("%s takes two states, or --from, as in %[1]s --from 10m; see %[1]s --help", cmd.CommandPath())
	}
	flagged, err := f.filesOfFlags(cmd)
	if err != nil {
		return states, nil, err
	}
	onlyFiles := true
	for i := range states {
		if path, moment := cutMoment(args[i]); path != "" {
			states[i] = state{splitFiles(path).withoutAuxiliary(cmd), moment}
		} else {
			states[i], onlyFiles = state{flagged, moment}, false
		}
	}
	switch {
	case onlyFiles && flagged != nil:
		return states, nil, cli.Usagef("%s was given --files or --config, but neither state starts with @", cmd.CommandPath())
	case onlyFiles && cli.NamesCluster(cmd):
		return states, nil, cli.Usagef("%s was given a cluster, but neither state is the cluster's; write @%s for an offset or a time", cmd.CommandPath(), args[0])
	case onlyFiles && f.namesBackup():
		return states, nil, cli.Usagef("%s was given a backup, but neither state starts with @", cmd.CommandPath())
	}
	return states, args[2:], nil
}

func (f *diffFlags) statesOfFlags(cmd *cobra.Command, args []string) (states [2]state, rest []string, _ error) {
	if !cmd.Flags().Changed("from") || slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "@") }) {
		return states, nil, cli.Usagef("%s takes either --from with an optional --to, or its states as arguments", cmd.CommandPath())
	}
	if _, err := f.parseRange(cmd); err != nil {
		return states, nil, err
	}
	files, rest, err := f.cutFiles(cmd, args, isName(cmd, args))
	return [2]state{{files, f.from}, {files, cmp.Or(f.moment, "now")}}, rest, err
}

func isState(arg string) bool {
	path, _ := cutMoment(arg)
	return path == "" || (path != arg && !inspect.IsPath(arg)) || cli.PathExists(path) || hasLogFileName(path)
}

// cutMoment splits PATH@MOMENT.
func cutMoment(arg string) (path, moment string) {
	at := strings.LastIndexByte(arg, '@')
	if at < 0 || (len(splitFiles(arg)) == 1 && cli.PathExists(arg)) {
		return cmp.Or(arg, `""`), "" // an empty shell variable must not select the cluster
	}
	return arg[:at], arg[at+1:]
}
