package main

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// This file handles the programs that a Compose file for Kafka runs in the production image.

const noShellAdvice = "klamm's production image has no shell and none of Kafka's scripts. " +
	"Remove the command, entrypoint or healthcheck that needs them, " +
	"or use the image localhost/klamm-testcontainers:8.0.0 for development and tests"

// cannotExecute is the exit code of an engine for a program that it cannot run. Callers such as
// Testcontainers stop using the shell after it, but retry after other codes.
const cannotExecute = cli.ExitCode(126)

// isImageProgram reports whether an unknown command looks like a program of another Kafka image.
// The engine passes a service's command to klamm, which is the entry point.
func isImageProgram(word string) bool {
	name := path.Base(word)
	return slices.Contains([]string{"sh", "bash", "nc", "cub", "sleep", "tail"}, name) ||
		strings.HasPrefix(name, "kafka-") || strings.HasSuffix(name, ".sh") || strings.HasSuffix(word, "/docker/run")
}

// isPlaceholder reports whether the kernel has started klamm for one of the image's placeholders,
// such as /bin/sh. They consist of the line "#!/usr/bin/klamm --".
func isPlaceholder(cmd *cobra.Command, word string) bool {
	return !cmd.HasParent() && cmd.ArgsLenAtDash() == 0 && isImageProgram(word)
}

func refusePlaceholder(cmd *cobra.Command, program string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "%s: %s\n", program, noShellAdvice)
	return cannotExecute
}
