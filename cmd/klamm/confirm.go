package main

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// registerYes adds --yes to a destructive command.
func (f *clusterFlags) registerYes(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
}

// approve returns nil if --yes was given or the user confirms.
func (f *clusterFlags) approve(cmd *cobra.Command, format string, args ...any) error {
	if f.yes || confirm(cmd, fmt.Sprintf(format, args...)) {
		return nil
	}
	return errors.New("nothing was changed; answer y, or pass --yes")
}

// confirm asks a question on standard error. The end of the input or a signal means no.
func confirm(cmd *cobra.Command, question string) bool {
	fmt.Fprintf(cmd.ErrOrStderr(), "\n%s [y/N] ", question)
	lines := make(chan string, 1)
	// A read of standard input cannot be interrupted. After a signal it ends with the process.
	go func() {
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		lines <- line
	}()
	var line string
	select {
	case line = <-lines:
	case <-cmd.Context().Done():
	}
	if !strings.HasSuffix(line, "\n") {
		fmt.Fprintln(cmd.ErrOrStderr())
	}
	line = strings.ToLower(strings.TrimSpace(line))
	return line == "y" || line == "yes"
}
