package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// registerYes adds --yes to a destructive command.
func (f *ClusterFlags) registerYes(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&f.Yes, "yes", "y", false, "do not ask for confirmation")
}

// RegisterDryRun adds --yes and --dry-run to a command that has a preview.
func (f *ClusterFlags) RegisterDryRun(cmd *cobra.Command) {
	f.registerYes(cmd)
	f.RegisterOnlyDryRun(cmd)
}

// RegisterOnlyDryRun adds --dry-run to a command that does not ask.
func (f *ClusterFlags) RegisterOnlyDryRun(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.DryRun, "dry-run", false, "show what would change, and change nothing")
}

// Approve returns nil if --yes was given or the user confirms.
func (f *ClusterFlags) Approve(cmd *cobra.Command, format string, args ...any) error {
	if f.Yes || f.Confirm(cmd, fmt.Sprintf(format, args...)) {
		return nil
	}
	return errors.New("nothing was changed; answer y, or pass --yes")
}

// Preview shows a change and asks for approval. The change is the result of a dry run, and
// otherwise goes to standard error with the question.
func Preview[T any](cmd *cobra.Command, flags *ClusterFlags, change T, print func(io.Writer, T) error, question string) (proceed bool, err error) {
	if flags.DryRun {
		return false, Show(cmd, flags, change, print)
	}
	if !flags.Yes || !flags.JSON {
		err = print(cmd.ErrOrStderr(), change)
	}
	if err == nil {
		err = flags.Approve(cmd, "%s", question)
	}
	return err == nil, err
}

// Confirm asks a question on standard error, and names the cluster. The end of the input or a signal means no.
func (f *ClusterFlags) Confirm(cmd *cobra.Command, question string) bool {
	if f.name != "" {
		question = "Cluster " + f.name + "\n" + question
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "\n%s [y/N] ", question)
	line, _ := ReadLine(cmd)
	if !strings.HasSuffix(line, "\n") {
		fmt.Fprintln(cmd.ErrOrStderr())
	}
	line = strings.ToLower(strings.TrimSpace(line))
	return line == "y" || line == "yes"
}

// ReadLine returns the next line of standard input with its end, unless a signal comes first.
func ReadLine(cmd *cobra.Command) (string, error) {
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
