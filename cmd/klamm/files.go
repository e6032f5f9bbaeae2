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
		case pathExists(path):
			return usagef("--%s: %s exists already, and is never replaced; remove it, or choose another name", name, path)
		}
	}
	return nil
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
