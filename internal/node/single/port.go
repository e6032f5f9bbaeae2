package single

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/system"
)

// checkPort returns the error that opening a listener would. It binds the port without listening,
// because a script that waits for the port would take one accepted connection for a running broker.
func checkPort(l config.Listener) error {
	errBound := errors.New("bound") // keeps Listen from going on
	lc := net.ListenConfig{Control: func(network, resolved string, conn syscall.RawConn) error {
		var bindErr error
		if err := conn.Control(func(fd uintptr) { bindErr = system.Bind(fd, sockaddr(network, resolved, l.Port)) }); err != nil {
			return err
		}
		if bindErr != nil {
			return os.NewSyscallError("bind", bindErr)
		}
		return errBound
	}}
	_, err := lc.Listen(context.Background(), "tcp", l.Address())
	if errors.Is(err, errBound) {
		return nil
	}
	return err
}

func sockaddr(network, resolved string, port int) syscall.Sockaddr {
	host, _, _ := net.SplitHostPort(resolved)
	v4, v6 := &syscall.SockaddrInet4{Port: port}, &syscall.SockaddrInet6{Port: port}
	if ip := net.ParseIP(host); !ip.IsUnspecified() {
		copy(v4.Addr[:], ip.To4())
		copy(v6.Addr[:], ip)
	}
	if network == "tcp4" {
		return v4
	}
	return v6
}
