package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// jvm holds the options of shim/Settings.java that all attempts of a run share.
type jvm struct {
	klamm     string
	overrides string
	kafka     bool
	combined  bool
}

// launch is the launcher that starts a real JVM.
func (j jvm) launch(ctx context.Context, dir string, selectors []string, lanes int) error {
	klamm, err := filepath.Abs(j.klamm)
	if err != nil {
		return err
	}
	if _, err := os.Stat(klamm); err != nil && !j.kafka {
		return fmt.Errorf("%w; run make build", err)
	}
	fmt.Printf("running %d classes or methods in %d lanes, with results in %s\n", len(selectors), lanes, dir)
	cmd := exec.CommandContext(ctx, filepath.Join(sourceDir, "junit"), dir,
		"-Dupstream.klamm="+klamm,
		"-Dupstream.set="+j.overrides,
		fmt.Sprint("-Dupstream.lanes=", lanes),
		fmt.Sprint("-Dupstream.kafka=", j.kafka),
		fmt.Sprint("-Dupstream.combined=", j.combined),
	)
	cmd.Stdin = strings.NewReader(strings.Join(selectors, "\n"))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	err = cmd.Run()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
