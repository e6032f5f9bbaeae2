package main

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func TestWaitLimitsTheWholeCommand(t *testing.T) {
	inEmptyHome(t, nil)
	t.Setenv(cli.PasswordVariable, "secret")
	listen := func() net.Listener {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		return listener
	}
	silent, closed := listen(), listen()
	closed.Close()
	for _, address := range []string{silent.Addr().String(), closed.Addr().String()} {
		// With only a user name, the command first connects in order to choose the protocol and the mechanism.
		for _, login := range []string{"", " --username alice"} {
			for command, code := range map[string]int{"cluster health": 1, "can-stop 1": 3, "backup wait": 1} {
				line, began := command+" --wait 100ms --timeout 20s -b "+address+login, time.Now()
				expectOutput(t, strings.Fields(line), code, "no response within 100ms")
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("klamm %s took %v", line, took)
				}
			}
		}
	}
	expectOutput(t, []string{"cluster", "health", "--wait", "300ms", "--timeout", "50ms", "--username", "alice", "-b", closed.Addr().String()},
		1, "no response within 300ms", "connection refused")
}
