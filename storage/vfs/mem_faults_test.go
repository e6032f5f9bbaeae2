package vfs

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
)

func TestHookRefusesEachKindOfChange(t *testing.T) {
	m := NewMem()
	f := create(t, m, "/f", "text")
	var asked Op
	m.SetHook(func(op Op) error {
		asked = op
		return syscall.EIO
	})
	for op, change := range map[Op]func() error{
		{"create", "/g"}:   func() error { return errorOf(m.Create("/g")) },
		{"create", "/l"}:   func() error { return errorOf(m.Lock("/l")) },
		{"mkdir", "/d"}:    func() error { return m.Mkdir("/d") },
		{"remove", "/f"}:   func() error { return m.Remove("/f") },
		{"rename", "/g"}:   func() error { return m.Rename("/f", "/g") },
		{"truncate", "/f"}: func() error { return f.Truncate(0) },
		{"syncdir", "/"}:   func() error { return m.SyncDir("/") },
	} {
		if err := change(); !errors.Is(err, syscall.EIO) || asked != op {
			t.Errorf("%v: the hook was asked for %v, and the change returned %v", op, asked, err)
		}
	}
	if entries, _ := m.ReadDir("/"); len(entries) != 1 || content(t, m, "/f") != "text" {
		t.Errorf("the refused changes have left %v", entries)
	}
}

func TestWritesBeforeARefusedSyncNeverBecomeDurable(t *testing.T) {
	m := NewMem()
	f := create(t, m, "/f", "abcd")
	must(t, errors.Join(f.Sync(), m.SyncDir("/"), errorOf(f.WriteAt([]byte("X"), 0)), f.Truncate(3)))
	m.SetHook(func(Op) error { return syscall.EIO })
	wantError(t, "the sync", f.Sync(), syscall.EIO)
	m.SetHook(nil)
	must(t, f.Sync())
	if cached, durable := content(t, m, "/f"), content(t, m.Crash(nil), "/f"); cached != "Xbc" || durable != "abc" {
		t.Errorf("the file has %q, and %q after a power cut", cached, durable)
	}
}

func TestFullVolumeTakesWhatFits(t *testing.T) {
	m := NewMem()
	wantSpace := func(want string) {
		t.Helper()
		if got := fmt.Sprint(Space(m, "/")); got != want {
			t.Errorf("the total and the usable space are %s, want %s", got, want)
		}
	}
	wantSpace("-1 -1 <nil>")
	m.SetVolume(10)
	must(t, m.Mkdir("/d"))
	create(t, m, "/d/other", "123")
	f := create(t, m, "/f", "abcd")
	wantSpace("10 3 <nil>")
	if n, err := f.WriteAt([]byte("DEFGHI"), 3); n != 4 || !errors.Is(err, syscall.ENOSPC) || content(t, m, "/f") != "abcDEFG" {
		t.Errorf("wrote %d bytes, which gives %q: %v", n, content(t, m, "/f"), err)
	}
	must(t, errorOf(f.WriteAt([]byte("A"), 0))) // It needs no space.
	must(t, errors.Join(f.Truncate(5), errorOf(f.WriteAt([]byte("xy"), 5))))
	m.SetVolume(5)
	wantSpace("5 0 <nil>")
}
