package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// suggestionDistance is the number of edits within which a name counts as misspelt.
const suggestionDistance = 2

// flagError adds to an unknown flag the command or flag that was probably meant.
func flagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		return unknownCommand(cmd, args)
	}
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		flag := "--" + unknown.GetSpecifiedName()
		if unknown.GetSpecifiedShortnames() != "" {
			flag = flag[1:]
		}
		if hint := flagHint(cmd, flag); hint != "" {
			err = fmt.Errorf("%w (%s)", err, hint)
		}
	}
	return cli.Usagef("%w; see %s --help", err, cmd.CommandPath())
}

func flagHint(cmd *cobra.Command, flag string) string {
	if advice := lookUp(foreignFlags, cmd, flag); advice != "" {
		return advice
	}
	if advice := lookUp(foreignConnectionFlags, cmd, flag); advice != "" && cmd.Flags().Lookup("bootstrap-server") != nil {
		return advice
	}
	name, isLong := strings.CutPrefix(flag, "--")
	if cmd.HasSubCommands() {
		// Kafka's tools take the action as a flag, and the other flags before it.
		if i := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
			return "did you mean klamm " + commandName(cmd.Commands()[i]) + "?"
		}
		return "the command comes first, as in klamm topic list -b HOST:PORT"
	}
	// cobra suggests only commands, so each flag poses as one.
	flags := &cobra.Command{SuggestionsMinimumDistance: suggestionDistance}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		flags.AddCommand(&cobra.Command{Use: f.Name, Hidden: f.Hidden, Run: func(*cobra.Command, []string) {}})
	})
	if similar := flags.SuggestionsFor(name); isLong && len(similar) > 0 {
		return "did you mean --" + strings.Join(similar, " or --") + "?"
	}
	// Kafka's tools and kcat name an object with a flag.
	if _, arguments, ok := strings.Cut(cmd.Use, " "); ok && slices.Contains(strings.Fields(foreignObjectFlags), flag) {
		return "give that as an argument: " + cmd.CommandPath() + " " + arguments
	}
	return ""
}

// refuseUnknownCommands makes each group in a tree refuse an argument that names none of its commands.
func refuseUnknownCommands(cmd *cobra.Command) {
	if cmd.HasSubCommands() {
		cmd.Args, cmd.SuggestionsMinimumDistance = unknownCommand, suggestionDistance
	}
	for _, child := range cmd.Commands() {
		refuseUnknownCommands(child)
	}
}

func unknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if isPlaceholder(cmd, args[0]) {
		return refusePlaceholder(cmd, args[0])
	}
	hint := lookUp(foreignCommands, cmd, strings.TrimSuffix(args[0], ".sh"))
	if !cmd.HasParent() && isImageProgram(args[0]) {
		if hint != "" {
			hint += "; "
		}
		hint += noShellAdvice
	}
	if similar := similarCommands(cmd, args[0]); hint == "" && len(similar) > 0 {
		hint = "did you mean " + strings.Join(similar, " or ") + "?"
	}
	if hint != "" {
		hint = " (" + hint + ")"
	}
	return cli.Usagef("unknown command %q%s; see %s --help", args[0], hint, cmd.CommandPath())
}

// similarCommands returns the subcommands whose names resemble a word. For a word that resembles an earlier
// top-level name, it returns the present path.
func similarCommands(cmd *cobra.Command, word string) []string {
	similar := cmd.SuggestionsFor(word)
	if cmd.HasParent() || len(similar) > 0 {
		return similar
	}
	// cobra suggests no hidden command, so each earlier name poses as a visible one.
	for _, path := range earlierPaths {
		earlier := &cobra.Command{SuggestionsMinimumDistance: suggestionDistance}
		earlier.AddCommand(&cobra.Command{Use: path.earlier, Run: func(*cobra.Command, []string) {}})
		if len(earlier.SuggestionsFor(word)) > 0 {
			similar = append(similar, path.present)
		}
	}
	return similar
}

// foreign is a flag or a command of another tool, and klamm's form of it.
type foreign struct {
	// commands are those below which it is tried, separated by commas. Without any, it is tried below all.
	commands string
	words    string // its spellings
	advice   string
}

func lookUp(table []foreign, cmd *cobra.Command, word string) string {
	for _, f := range table {
		if slices.Contains(strings.Fields(f.words), word) && (f.commands == "" || slices.Contains(strings.Split(f.commands, ", "), commandName(cmd))) {
			return f.advice
		}
	}
	return ""
}
