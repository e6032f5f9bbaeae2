package single

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/klamm/klamm/config"
)

func TestCheckPortFindsAListener(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	taken := config.Listener{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port}
	if err := checkPort(taken); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a port in use gives %v", err)
	}
	for _, host := range []string{"localhost", "0.0.0.0", ""} {
		if err := checkPort(config.Listener{Host: host}); err != nil {
			t.Errorf("a free port on %q gives %v", host, err)
		}
	}
}
