package metricsport

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func takenAddress(t *testing.T) net.Listener {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln
}

func TestTheProbeFollowsAListenerThatHasMoved(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	taken := takenAddress(t).Addr().String()
	ln, moved, err := listenOrMove(t.Context(), taken)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if got := Actual(ImageDefault); !moved || got != ln.Addr().String() {
		t.Errorf("moved is %v, and the probe asks %s instead of %s", moved, got, ln.Addr())
	}
	if got := Actual(taken); got != taken {
		t.Errorf("the probe asks %s instead of the address that the user chose", got)
	}

	again, moved, err := listenOrMove(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if got := Actual(ImageDefault); moved || got != ImageDefault {
		t.Errorf("after a restart on a free port, moved is %v, and the probe asks %s", moved, got)
	}
}

func TestAListenerMovesOnlyFromTheDefaultAndIfTheProbeCanFollow(t *testing.T) {
	taken := takenAddress(t).Addr().String()
	if _, _, err := Listen(t.Context(), taken, true); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("with an address that the user chose: %v", err)
	}
	t.Setenv("TMPDIR", t.TempDir()+"/missing")
	if _, _, err := listenOrMove(t.Context(), taken); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("without a writable /tmp: %v", err)
	}
}
