// Command klamm runs a node, prepares and inspects its directories, and operates a running
// klamm or Kafka cluster. klamm --help lists the commands, and docs/reference/cli.md describes them.
//
// The commands parse flags and print. Package admin has their logic, and cmd/node is the
// node. Only main exits: with 0 after success or a clean shutdown, 1 when something failed,
// and 2 when the command line or the configuration is wrong. fsck and can-stop have further
// codes for what they find. A panic or a fatal runtime error ends the process with SIGABRT.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/termsafe"
)

// version is stamped by the Makefile with -ldflags, or else by version.go.
var version = unknownVersion

func main() {
	// By default the runtime exits with 2 after a panic or a fatal error, which tells a
	// service manager not to restart the node. With this setting it raises SIGABRT.
	debug.SetTraceback("crash")
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	// The first signal asks for a clean stop. After it the default action is
	// back, so a second one ends a stop that takes too long.
	context.AfterFunc(ctx, stop)
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run is main without the process: arguments in, exit code out.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	// Commands print names and values that clients chose.
	stdout, stderr = termsafe.NewWriter(stdout), termsafe.NewWriter(stderr)
	root := newRootCommand()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	var usage usageError
	var code exitCode
	switch {
	case err == nil:
		return 0
	case errors.As(err, &code):
		return int(code)
	}
	if strings.HasPrefix(err.Error(), "klamm ") { // the message begins with the command
		fmt.Fprintln(stderr, err)
	} else {
		fmt.Fprintln(stderr, "klamm:", err)
	}
	if errors.As(err, &usage) {
		return 2
	}
	return 1
}

// exitCode is the result of a command that has printed all there is to say.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// usageError is a mistake of the caller: exit code 2.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

func newRootCommand() *cobra.Command {
	root := group("klamm", "A Kafka-compatible broker with Raft metadata")
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetFlagErrorFunc(flagError)
	root.SetHelpCommand(newHelpCommand())
	section := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, cmd := range commands {
			cmd.GroupID = title
		}
		root.AddCommand(commands...)
	}
	section("Use a cluster", newTopicCommand(), newGroupCommand(), newConfigCommand(), newACLCommand(), newUserCommand(), newQuotaCommand(), newTxnCommand(),
		newTokenCommand(), newProfileCommand())
	section("Operate a cluster", newClusterCommand(), newBrokerCommand(), newQuorumCommand(), newFeatureCommand(), newMetadataCommand(), newConsoleCommand(),
		newCanStopCommand(), newReassignCommand(), newBalancerCommand(), newReplicasCommand(), newPartitionCommand(), newDiskCommand(), newRemoteCommand(),
		newBackupCommand(), newRestoreCommand(), newMirrorCommand(), newDebugCommand())
	section("Run a node and inspect its files", newServerCommand(), newProbeCommand(), newMigrateCommand(), newStorageCommand(), newLogCommand(), newFsckCommand())
	root.AddCommand(newVersionCommand(), newContainerCommand(), newKubernetesCommand())
	addVersionFlag(root)
	noteRepeatedFlags(root)
	root.PersistentPreRunE = checkRepeatedFlags
	return root
}

// newHelpCommand is cobra's, which takes what it does not know for the root.
func newHelpCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND...]",
		Short: "Show help for a command",
		RunE: func(cmd *cobra.Command, args []string) error {
			about, rest, err := cmd.Root().Find(args)
			if err != nil || len(rest) > 0 {
				return usagef("unknown command %q; see klamm --help", strings.Join(args, " "))
			}
			about.InitDefaultHelpFlag()
			return about.Help()
		},
	}
}

// noArgs and oneArg are cobra's, with our exit code.
func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return usagef("%s: unexpected argument %q; see %s --help", cmd.CommandPath(), args[0], cmd.CommandPath())
	}
	return nil
}

func oneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return usagef("%s takes one %s, not %d; see %s --help", cmd.CommandPath(), what, len(args), cmd.CommandPath())
		}
		return nil
	}
}

// wrongArgs is the error for arguments that do not fit the command's usage line.
func wrongArgs(cmd *cobra.Command) error {
	return usagef("%s takes %s; see %[1]s --help", cmd.CommandPath(), strings.TrimPrefix(cmd.Use, cmd.Name()+" "))
}

// group is a command that only holds others.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: unknownCommand, SuggestionsMinimumDistance: suggestionDistance,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(commands...)
	return cmd
}
