package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// targetFlags name what a command changes. With the last value alone, it would silently do a part
// of what was meant, or do it in the wrong place.
const targetFlags = `profile command-config store remote-dir at point as topic partition start-offset broker dir directory
	group share-group principal host owner user client-id ip from-file from-group`

// readingCommands are the names of the commands that change nothing, or only what a node owns.
const readingCommands = `list describe status show explain history diff dump digest save health can-stop verify check losses info
	probe fsck bundle console server version`

func namesTarget(cmd *cobra.Command, flag string) bool {
	parent, _, _ := strings.Cut(commandName(cmd), " ")
	switch {
	case slices.Contains(strings.Fields(readingCommands), cmd.Name()):
		return false
	case flag == "mechanism": // a user has a credential for each
		return parent == "user"
	case flag == "config": // these change the directories that the file lists
		return parent == "storage"
	}
	return slices.Contains(strings.Fields(targetFlags), flag)
}

// noted is the value of a flag that takes only one. It keeps all that it was given.
type noted struct {
	pflag.Value
	given []string
}

func (n *noted) Set(text string) error {
	n.given = append(n.given, text)
	return n.Value.Set(text)
}

// noteRepeatedFlags prepares the flags of a command and of all below it for checkRepeatedFlags.
func noteRepeatedFlags(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, isList := f.Value.(pflag.SliceValue); !isList && f.Value.Type() != "bool" {
			f.Value = &noted{Value: f.Value}
		}
	})
	for _, child := range cmd.Commands() {
		noteRepeatedFlags(child)
	}
}

// checkRepeatedFlags refuses a second value for a flag that names what is changed, and warns of any other.
// It prints no values, because some are secrets.
func checkRepeatedFlags(cmd *cobra.Command, _ []string) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		value, ok := f.Value.(*noted)
		if !ok || len(slices.Compact(value.given)) < 2 {
			return
		}
		if namesTarget(cmd, f.Name) {
			err = errors.Join(err, cli.Usagef("%s takes one value for --%s, and was given several; run the command once for each", cmd.CommandPath(), f.Name))
		} else {
			cli.Warnf(cmd, "--%s takes one value, and was given several; the last one is used", f.Name)
		}
	})
	return err
}
