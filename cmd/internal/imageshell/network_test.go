package main

import (
	"net"
	"strings"
	"testing"
)

func TestPortChecksPassOnlyWhileThePortIsOpen(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(listener.Addr().String())
	socket := "/dev/tcp/" + host + "/" + port
	checks := [][]string{
		{"nc", "-z", host, port},
		{"nc", "-vz", host, port, "-w5"},
		{"bash", "-c", "echo >" + socket},
		{"bash", "-c", "<" + socket},
	}
	for _, words := range checks {
		if got, status := runCommand("", words...); status != 0 {
			t.Errorf("with an open port, %q printed %q and exited with %d", words, got, status)
		}
	}
	listener.Close()
	for _, words := range checks {
		if got, status := runCommand("", words...); status != 1 || !strings.Contains(got, "refused") {
			t.Errorf("with a closed port, %q printed %q and exited with %d", words, got, status)
		}
	}
	if got, status := runCommand("", "bash", "-c", "echo >"+socket+" || exit 7"); status != 7 {
		t.Errorf("a closed port has ended the script with %d: %s", status, got)
	}
}
