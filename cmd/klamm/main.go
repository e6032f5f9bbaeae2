// Command klamm runs a node, prepares and inspects its directories, and operates a running
// klamm or Kafka cluster. klamm --help lists the commands, and docs/reference/cli.md describes them.
//
// Package main assembles the commands, and has what concerns all of them: suggestions for unknown
// names, hidden aliases for earlier paths, and the check for repeated flags. Each family of commands
// has a package under internal. The commands parse flags and print. Package admin has their logic,
// and cmd/node is the node.
//
// Only main exits: with 0 after success or a clean shutdown, 1 when something failed,
// and 2 when the command line or the configuration is wrong. storage fsck and cluster can-stop
// have further codes for what they find. A panic or a fatal runtime error ends the process with SIGABRT.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/backupcmd"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/cmd/klamm/internal/clustercmd"
	"github.com/klamm/klamm/cmd/klamm/internal/groupcmd"
	"github.com/klamm/klamm/cmd/klamm/internal/metadatacmd"
	"github.com/klamm/klamm/cmd/klamm/internal/mirrorcmd"
	"github.com/klamm/klamm/cmd/klamm/internal/nodecmd"
	"github.com/klamm/klamm/cmd/klamm/internal/securitycmd"
	"github.com/klamm/klamm/cmd/klamm/internal/topiccmd"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/manual"
)

// version is stamped by the Makefile with -ldflags, or else by version.go.
var version = unknownVersion

func main() {
	// The runtime samples allocations in every binary that can write a heap profile. That costs memory
	// for the samples, and for the symbol tables that their stack traces page in. A node turns sampling
	// on again if klamm.metrics.pprof.enable is set.
	runtime.MemProfileRate = 0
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
	var code cli.ExitCode
	switch {
	case err == nil:
		return 0
	case errors.As(err, &code):
		return int(code)
	}
	if !strings.HasPrefix(err.Error(), root.Name()+" ") { // unless the message begins with the command
		err = fmt.Errorf("klamm: %w", err)
	}
	fmt.Fprintln(stderr, manual.WithCommand(err.Error()))
	if cli.IsUsage(err) {
		return 2
	}
	return 1
}

func newRootCommand() *cobra.Command {
	root := cli.Group("klamm", "A Kafka-compatible broker with Raft metadata")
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
	config, cluster := clustercmd.NewConfig(), clustercmd.New()
	config.AddCommand(nodecmd.NewConfigCheck())
	cluster.AddCommand(nodecmd.NewBundle(currentVersion().String()))
	section("Use a cluster",
		topiccmd.New(), groupcmd.New(), config, securitycmd.NewACL(), securitycmd.NewUser(), securitycmd.NewQuota(),
		groupcmd.NewTxn(), cli.NewProfileCommand())
	section("Operate a cluster",
		cluster, clustercmd.NewBroker(), clustercmd.NewPartition(), metadatacmd.New(), nodecmd.NewConsole(),
		backupcmd.New(), mirrorcmd.New())
	section("Run a node and inspect its files", nodecmd.NewServer(version), nodecmd.NewProbe(), nodecmd.NewStorage())
	root.AddCommand(newManualCommand(), newVersionCommand(), nodecmd.NewContainer(version), nodecmd.NewKubernetes())
	addVersionFlag(root)
	// The aliases share their flags with the commands, and a flag must be prepared only once.
	noteRepeatedFlags(root)
	addEarlierPaths(root)
	refuseUnknownCommands(root)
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
				return cli.Usagef("unknown command %q; see klamm --help", strings.Join(args, " "))
			}
			about.InitDefaultHelpFlag()
			return about.Help()
		},
	}
}
