package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// registerYes adds --yes to a destructive command.
func (f *clusterFlags) registerYes(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
}

// registerDryRun adds --yes and --dry-run to a command that has a preview.
func (f *clusterFlags) registerDryRun(cmd *cobra.Command) {
	f.registerYes(cmd)
	f.registerOnlyDryRun(cmd)
}

// registerOnlyDryRun adds --dry-run to a command that does not ask.
func (f *clusterFlags) registerOnlyDryRun(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "show what would change, and change nothing")
}

// approve returns nil if --yes was given or the user confirms.
func (f *clusterFlags) approve(cmd *cobra.Command, format string, args ...any) error {
	if f.yes || f.confirm(cmd, fmt.Sprintf(format, args...)) {
		return nil
	}
	return errors.New("nothing was changed; answer y, or pass --yes")
}

// preview shows a change and asks for approval. The change is the result of a dry run, and
// otherwise goes to standard error with the question.
func preview[T any](cmd *cobra.Command, flags *clusterFlags, change T, print func(io.Writer, T) error, question string) (proceed bool, err error) {
	if flags.dryRun {
		return false, show(cmd, flags, change, print)
	}
	if !flags.yes || !flags.asJSON {
		err = print(cmd.ErrOrStderr(), change)
	}
	if err == nil {
		err = flags.approve(cmd, "%s", question)
	}
	return err == nil, err
}

// confirm asks a question on standard error, and names the cluster. The end of the input or a signal means no.
func (f *clusterFlags) confirm(cmd *cobra.Command, question string) bool {
	if f.name != "" {
		question = "Cluster " + f.name + "\n" + question
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "\n%s [y/N] ", question)
	line, _ := readLine(cmd)
	if !strings.HasSuffix(line, "\n") {
		fmt.Fprintln(cmd.ErrOrStderr())
	}
	line = strings.ToLower(strings.TrimSpace(line))
	return line == "y" || line == "yes"
}

// readLine returns the next line of standard input with its end, unless a signal comes first.
func readLine(cmd *cobra.Command) (string, error) {
	lines := make(chan string, 1)
	// A read of standard input cannot be interrupted. After a signal it ends with the process.
	go func() {
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		lines <- line
	}()
	select {
	case line := <-lines:
		return line, nil
	case <-cmd.Context().Done():
		return "", cmd.Context().Err()
	}
}
