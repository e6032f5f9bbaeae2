package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
)

// This file reads and writes the files of offsets and reassignments.

// readInput parses a file, or standard input for -. A file that cannot be used is a mistake of the caller.
func readInput[T any](cmd *cobra.Command, path string, parse func(io.Reader) (T, error)) (value T, err error) {
	in, name := cmd.InOrStdin(), "standard input"
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return value, usageError{err}
		}
		defer file.Close()
		in, name = file, path
	}
	if value, err = parse(in); err != nil {
		return value, usagef("%s: %w", name, err)
	}
	return value, nil
}

// checkNewFiles refuses the flags that name an existing file, before the command does anything. A
// second run must not replace the only record of the state before the first.
func checkNewFiles(cmd *cobra.Command, flags ...string) error {
	for _, name := range flags {
		switch path := cmd.Flags().Lookup(name).Value.String(); {
		case !cmd.Flags().Changed(name):
		case path == "" || path == "-":
			return usagef("--%s needs the name of a file", name)
		case name == "save-undo" && pathExists(path):
			return usagef("--save-undo: %s exists already, and is never replaced. To complete an earlier run, %s. For another change, choose another name", path, keepUndoFile(path))
		case pathExists(path):
			return usagef("--%s: %s exists already, and is never replaced; remove it, or choose another name", name, path)
		}
	}
	return nil
}

// keepUndoFile is the advice for a second run, whose own file would lack what the first has changed.
func keepUndoFile(path string) string {
	return fmt.Sprintf("keep %s, which has the whole way back, and run the command without --save-undo", path)
}

// withUndoAdvice adds that advice to the error of a change that has written such a file.
func withUndoAdvice(err error, path string) error {
	if err == nil || path == "" {
		return err
	}
	return fmt.Errorf("%w\nTo try again, %s", err, keepUndoFile(path))
}

// writeNewFile creates a file and syncs it. After an error it leaves none.
func writeNewFile(path string, write func(io.Writer) error) error {
	var content bytes.Buffer
	if err := write(&content); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = file.Write(content.Bytes())
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(path))
	}
	return nil
}
