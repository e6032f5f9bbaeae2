package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
)

func newMetadataCommand() *cobra.Command {
	return group("metadata", "Inspect and recover cluster metadata", newDumpCommand(), newShowCommand(), newDiffCommand(),
		newHistoryCommand(), newExplainCommand(), newDigestCommand(), newSaveCommand(), newRecoverCommand())
}

func addSecretsFlag(cmd *cobra.Command, value *bool) {
	cmd.Flags().BoolVar(value, "show-secrets", false, "also print the passwords and SCRAM keys in metadata records")
}

func newShowCommand() *cobra.Command {
	var flags metadataFlags
	var secrets bool
	cmd := &cobra.Command{
		Use:   "show [DIR|FILE] [PATH]",
		Short: "Print the cluster's state",
		Long: `Print the cluster metadata, now or at an earlier offset or time. PATH selects a
part, such as topics/orders/partitions/0, orders-0 or users/alice. The command can also
read a single snapshot file, without its log.` + sourceHelp + backupHelp,
		Example: `  klamm metadata show -b localhost:9092 --at 5m topics/orders
  klamm metadata show /var/lib/klamm topics
  klamm metadata show --at 2026-01-31T12:00:00Z --json /var/lib/klamm`,
		RunE: func(cmd *cobra.Command, args []string) error {
			files, rest, err := cutDirectory(cmd, args, len(args) == 1 && namesPath(cmd, args[0]))
			if flags.namesBackup() {
				files, rest, err = nil, args, nil
			}
			fromBroker := flags.readsBroker(cmd, files)
			switch {
			case err != nil:
				return err
			case len(rest) > 1, len(args) == 0 && !namesCluster(cmd) && !variableNamesCluster() && !flags.namesBackup():
				return usagef("%s takes a directory or file, or -b, and an optional path; see %[1]s --help", cmd.CommandPath())
			case secrets && fromBroker:
				return errSecretsOfBroker
			}
			path := strings.Join(rest, "")
			img, err := readMetadata(cmd, &flags, files, func(src inspect.Source, at inspect.At) (*metadata.Image, error) {
				if !coversAllTopics(path) {
					src = namedTopics{src, path}
				}
				return inspect.ReadImage(src, at)
			})
			if err != nil {
				return err
			}
			options := inspect.Options{JSON: flags.asJSON, Secrets: secrets, NoDigest: fromBroker || flags.namesBackup() || inspect.CountSecrets(img).Missing > 0}
			return inspect.Show(cmd.OutOrStdout(), img, path, options)
		},
	}
	flags.register(cmd, "print one JSON object")
	addMomentFlag(cmd, &flags.moment, "use the state at that point")
	addSecretsFlag(cmd, &secrets)
	flags.backup.register(cmd)
	return cmd
}

// coversAllTopics reports whether a path of show needs every partition, as the digest in image does.
func coversAllTopics(path string) bool {
	section, below, _ := strings.Cut(strings.Trim(path, "/"), "/")
	return section == "" || section == "image" || section == "topics" && below == ""
}

// namedTopics is a source of which only the partitions of the topics in an argument are needed.
type namedTopics struct {
	inspect.Source
	argument string
}

// WantsPartitionsOf matches any part of the argument, which can name a topic in many forms.
func (s namedTopics) WantsPartitionsOf(topic string) bool { return strings.Contains(s.argument, topic) }

// namesPath reports whether the only argument of show selects a part of the cluster's state.
func namesPath(cmd *cobra.Command, arg string) bool {
	return inspect.IsPath(arg) || arg == "/" && namesCluster(cmd)
}

func newDiffCommand() *cobra.Command {
	var flags metadataFlags
	cmd := &cobra.Command{
		Use:   "diff FROM [TO]",
		Short: "Compare two states of the cluster metadata",
		Long: `Print every value that differs between two states. Each is a directory or file,
optionally followed by @OFFSET, @TIME or @DURATION. A state that starts with @ is read from
the running cluster. If FROM is such a state, TO defaults to @now.` + sourceHelp + backupHelp,
		Example: `  klamm metadata diff -b localhost:9092 @10m
  klamm metadata diff -b localhost:9092 @1200 @1300
  klamm metadata diff /var/lib/klamm@1200 /var/lib/klamm
  klamm metadata diff /backup/00000000000000001200-0000000003.checkpoint /var/lib/klamm`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) == 1 && strings.HasPrefix(args[0], "@") {
				args = append(args, "@now")
			}
			if len(args) != 2 {
				return usagef("%s takes two states, not %d; see %s --help", cmd.CommandPath(), len(args), cmd.CommandPath())
			}
			if namesCluster(cmd) && !strings.HasPrefix(args[0], "@") && !strings.HasPrefix(args[1], "@") {
				return usagef("%s was given a cluster, but neither state is the cluster's; write @%s for an offset or a time", cmd.CommandPath(), args[0])
			}
			if flags.namesBackup() && !strings.HasPrefix(args[0], "@") && !strings.HasPrefix(args[1], "@") {
				return usagef("%s was given a backup, but neither state starts with @", cmd.CommandPath())
			}
			var images [2]*metadata.Image
			for i, arg := range args {
				var files inspect.Source
				files, flags.moment = cutMoment(arg)
				if images[i], err = readMetadata(cmd, &flags, files, inspect.ReadImage); err != nil {
					return err
				}
			}
			if flags.asJSON {
				return inspect.ShowDiffJSON(cmd.OutOrStdout(), images[0], images[1])
			}
			return inspect.ShowDiff(cmd.OutOrStdout(), images[0], images[1])
		},
	}
	flags.register(cmd, "print one JSON object")
	flags.backup.register(cmd)
	return cmd
}

// cutMoment splits PATH@MOMENT. The source is nil if there is no path.
func cutMoment(state string) (_ inspect.Source, moment string) {
	switch at := strings.LastIndexByte(state, '@'); {
	case at < 0 || pathExists(state):
		return inspect.Files(state), ""
	case at == 0:
		return nil, state[1:]
	default:
		return inspect.Files(state[:at]), state[at+1:]
	}
}

func newHistoryCommand() *cobra.Command {
	var flags metadataFlags
	cmd := &cobra.Command{
		Use:   "history [DIR|FILE] PATH | KIND [NAME]",
		Short: "Print every change of one object and its cause",
		Long: `Print every retained record about one object, with its offset, time, epoch, cause
and effect. Only klamm's controllers record causes. The cause of an administrative
change names the client's principal and address.

PATH is as in klamm metadata show: topics/orders, topics/orders/partitions/0,
brokers/1, controllers/1, configs/topics/orders, acls, features, quotas or tokens;
or it is users/NAME or voters. The same objects can be named by a kind and a name, as
in "topic orders", "partition orders/0" and "config brokers", or as other commands
print them: orders, orders-0, topic:orders and User:alice.` + sourceHelp,
		Example: `  klamm metadata history -b localhost:9092 topics/orders
  klamm metadata history /var/lib/klamm topics/orders/partitions/0
  klamm metadata history --json /var/lib/klamm brokers/3`,
		RunE: func(cmd *cobra.Command, args []string) error {
			_, notObject := parseObjects(cmd, args)
			files, rest, err := cutDirectory(cmd, args, notObject == nil)
			if err != nil {
				return err
			}
			meanings, err := parseObjects(cmd, rest)
			if err != nil && len(args) == 1 && !pathExists(args[0]) {
				err = notObject
			}
			if err != nil {
				return usageError{err}
			}
			history, err := readMetadata(cmd, &flags, files, func(src inspect.Source, at inspect.At) (*inspect.History, error) {
				return inspect.ReadHistory(namedTopics{src, strings.Join(rest, " ")}, at, meanings...)
			})
			if err != nil {
				return err
			}
			found := slices.IndexFunc(meanings, history.Has)
			if found < 0 && len(rest) == 1 && !inspect.IsPath(strings.TrimPrefix(rest[0], "/")) && !isKind(rest[0]) {
				// The name was only assumed to be a topic's, and may be a misspelt kind.
				return fmt.Errorf("no record concerns %s; expected a topic, or a path such as brokers/1, acls or users/alice", meanings[0])
			}
			return inspect.ShowHistory(cmd.OutOrStdout(), history, meanings[max(found, 0)], inspect.Options{JSON: flags.asJSON})
		},
	}
	flags.register(cmd, "print one JSON object per record")
	addMomentFlag(cmd, &flags.moment, "end the history at that point")
	return cmd
}

func isKind(word string) bool { return inspect.IsPath(word + "s") }

// parseObjects returns the possible meanings of an object's name, or of a kind and a name.
func parseObjects(cmd *cobra.Command, args []string) ([]inspect.Object, error) {
	switch len(args) {
	case 1:
		return inspect.ParseObjects(args[0])
	case 2:
		exact, err := inspect.ParseObject(args[0], args[1])
		if err != nil {
			return nil, err
		}
		// The name may repeat the kind, as in: user User:alice.
		if short, err := inspect.ParseObject(args[0], grammar.Name(args[1], args[0])); err == nil && short != exact {
			return []inspect.Object{short, exact}, nil
		}
		return []inspect.Object{exact}, nil
	}
	return nil, fmt.Errorf("%s takes a path such as topics/orders, or a kind and a name, after an optional directory; see %[1]s --help", cmd.CommandPath())
}

func newExplainCommand() *cobra.Command {
	var flags metadataFlags
	cmd := &cobra.Command{
		Use:   "explain [DIR|FILE] TOPIC[/PARTITION]",
		Short: "Explain the state of a topic or a partition",
		Long: `Show a partition's leader and ISR, when and why they last changed, and which
brokers must be started if the partition is offline. For a topic, do so for every
partition. Paths such as topics/orders/partitions/0 work too.` + sourceHelp,
		Example: `  klamm metadata explain -b localhost:9092 orders
  klamm metadata explain --at 5m /var/lib/klamm orders/0`,
		RunE: func(cmd *cobra.Command, args []string) error {
			// One argument that is also a relative path is still a topic.
			var files inspect.Source
			if len(args) == 2 && !namesCluster(cmd) {
				files, args = inspect.Files(args[0]), args[1:]
			}
			if len(args) != 1 {
				return usagef("%s takes a topic or a partition, and either a directory or a cluster; see %[1]s --help", cmd.CommandPath())
			}
			candidates, err := inspect.ParseTopicOrPartition(args[0])
			if err != nil {
				return usageError{err}
			}
			explanation, err := readMetadata(cmd, &flags, files, func(src inspect.Source, at inspect.At) (*inspect.Explanation, error) {
				return inspect.ReadExplanation(namedTopics{src, args[0]}, at, candidates...)
			})
			if err != nil {
				return err
			}
			if flags.asJSON {
				return writeJSON(cmd.OutOrStdout(), explanation)
			}
			return explanation.Print(cmd.OutOrStdout())
		},
	}
	flags.register(cmd, "print one JSON object")
	addMomentFlag(cmd, &flags.moment, "use the state at that point")
	return cmd
}
