// Runstage runs one stage of the gate for .ci/run, and prints the report of package stage:
//
//	runstage NAME COMMAND [ARGUMENT...]
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/klamm/klamm/integration/internal/stage"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: runstage NAME COMMAND [ARGUMENT...]")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	if !(stage.Stage{Name: os.Args[1], Command: os.Args[2:]}).Run(ctx, os.Stdout).Passed {
		os.Exit(1)
	}
}
