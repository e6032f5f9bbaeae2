package crowd

import (
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

func TestOnlyAShortageOfTheClientsFailsARun(t *testing.T) {
	for name, test := range map[string]struct {
		errno syscall.Errno
		late  time.Duration
		fails bool
	}{
		"a broker that refuses":   {syscall.ECONNREFUSED, 0, false},
		"a slow start of a storm": {syscall.ETIMEDOUT, time.Second, false},
		"no port to bind":         {syscall.EADDRINUSE, 0, true},
		"no port to connect from": {syscall.EADDRNOTAVAIL, 0, true},
		"no file descriptor":      {syscall.EMFILE, 0, true},
		"too little CPU time":     {syscall.ETIMEDOUT, 3 * time.Second, true},
	} {
		var s Shortage
		s.noteDialError(&net.OpError{Op: "dial", Err: os.NewSyscallError("connect", test.errno)})
		if err := s.verdict(test.late, 15*time.Second); (err != nil) != test.fails {
			t.Errorf("%s: got the error %v, want a failure: %v", name, err, test.fails)
		}
	}
}
