package dial

import (
	"net"
	"testing"
	"time"
)

func TestSetupTimeoutDoublesUntilAConnectionSucceeds(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	addr := ln.Addr().String()
	d := &Dialer{SetupTimeout: time.Nanosecond, SetupTimeoutMax: 5 * time.Nanosecond}
	for _, want := range []time.Duration{2, 4, 5, 5} {
		if err := d.Probe(t.Context(), addr); err == nil {
			t.Fatal("the timeout was not applied")
		}
		if got := d.timeout(addr); got != want {
			t.Fatalf("the next timeout is %v, want %v", got, want)
		}
	}
	d.record(addr, d.timeout(addr), nil)
	if got := d.timeout(addr); got != d.SetupTimeout {
		t.Errorf("the timeout after a success is %v", got)
	}
}
