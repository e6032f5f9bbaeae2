package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strings"
	"time"

	"mvdan.cc/sh/v3/interp"

	"github.com/klamm/klamm/internal/base/saturate"
)

// This file has the two ways in which health checks test a port.

func nc(args []string, s streams) error {
	flags := newFlags()
	scan, verbose := flags.BoolP("zero", "z", false, ""), flags.BoolP("verbose", "v", false, "")
	seconds := flags.Uint16P("wait", "w", 0, "")
	if flags.Parse(args) != nil || !*scan || flags.NArg() != 2 {
		return unsupported("nc -z [-v] [-w SECONDS] HOST PORT")
	}
	address := net.JoinHostPort(flags.Arg(0), flags.Arg(1))
	conn, err := net.DialTimeout("tcp", address, saturate.Duration(*seconds, time.Second))
	if err != nil {
		// Even without -v, the log of a failed health check needs a reason.
		fmt.Fprintln(s.err, "nc:", err)
		return interp.ExitStatus(1)
	}
	if *verbose {
		fmt.Fprintf(s.err, "nc: connection to %s succeeded\n", address)
	}
	return conn.Close()
}

// openFileOrSocket connects for a redirection to /dev/tcp/HOST/PORT, as bash does.
func openFileOrSocket(ctx context.Context, path string, flag int, mode fs.FileMode) (io.ReadWriteCloser, error) {
	address, isSocket := strings.CutPrefix(path, "/dev/tcp/")
	if !isSocket {
		return interp.DefaultOpenHandler()(ctx, path, flag, mode)
	}
	host, port, _ := strings.Cut(address, "/")
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		// Any other type of error would end the script, which may be waiting for the port in a loop.
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return conn, nil
}
