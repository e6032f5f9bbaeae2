package raftlog_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/raftlog"
)

// mustEndWith waits for Run to return an error with the given text.
func (r *running) mustEndWith(t *testing.T, text string) {
	t.Helper()
	select {
	case err := <-r.done:
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("Run returned %v, want %q", err, text)
		}
	case <-time.After(30 * time.Second):
		r.done = make(chan error)
		close(r.done) // or the test's cleanup would wait for Run forever
		t.Fatal("Run has not returned")
	}
}

func patient(cfg *raftlog.Config) {
	cfg.ElectionTimeout, cfg.FetchTimeout = 30*time.Second, time.Minute
}

// The library's main loop exits when a write times out, and never takes the transfer.
func TestRunEndsWhenTheStoreDiesDuringATransfer(t *testing.T) {
	t.Parallel()
	for name, transfer := range map[string]func(*member){
		"resignation": func(n *member) { n.engine.Load().Resign() },
		"shutdown":    func(n *member) { n.run.stop() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, func(cfg *raftlog.Config) { cfg.StoreTimeout = 3 * time.Second })
			disks := startOnBadDisks(t, c)
			lead := c.propose("before", 0, 1, 2)
			c.agree(lead, 0, 1, 2)
			_, cur := c.leader(lead)
			defer close(disks[lead].free)
			disks[lead].mode.Store(diskHangs)
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			if _, err := c.nodes[lead].engine.Load().Propose(ctx, cur.Epoch, entry(cur.Epoch, "lost")); err == nil {
				t.Fatal("Propose succeeded without a disk")
			}
			transfer(c.nodes[lead])
			c.nodes[lead].run.mustEndWith(t, "the disk hangs")
			c.propose("after", (lead+1)%3, (lead+2)%3)
		})
	}
}

// blockApply makes node 0 lead, and blocks its state machine in an entry. The function makes Apply
// return err.
func (d *dynamic) blockApply(err error) (release func()) {
	d.t.Helper()
	d.engine(0).Lead()
	d.agree(d.propose("a", 0), 0, 1, 2)
	_, cur := d.leader(0)
	entered, released := make(chan struct{}), make(chan struct{})
	enter := sync.OnceFunc(func() { close(entered) })
	m := d.nodes[0].m
	m.mu.Lock()
	m.onApply = func(raftlog.Entry) error {
		enter()
		<-released
		return err
	}
	m.mu.Unlock()
	go func() { _, _ = d.engine(0).Propose(d.t.Context(), cur.Epoch, entry(cur.Epoch, "blocked")) }()
	<-entered
	return sync.OnceFunc(func() { close(released) })
}

// inviteFourth makes node 0 start a membership change, and returns once it is in that node's log.
func (d *dynamic) inviteFourth() {
	d.t.Helper()
	d.engine(0).Invite(d.voters[3])
	d.await("the new member", func() bool {
		m, _ := d.engine(0).Member(d.voters[3])
		return m.Member
	})
}

func TestRunEndsWhenTheStateMachineDiesDuringAMembershipChange(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, patient)
	fail := d.blockApply(errors.New("no space left"))
	d.inviteFourth()
	fail()
	d.nodes[0].run.mustEndWith(t, "no space left")
}

func TestLeaderResignsWhileAMembershipChangeWaitsForTheStateMachine(t *testing.T) {
	t.Parallel()
	d := newDynamic(t, patient)
	defer d.blockApply(nil)()
	d.inviteFourth()
	d.await("another leader", func() bool {
		d.engine(0).Resign() // it has no effect until a voter has the whole log
		l, _ := d.engine(1).Leadership()
		return l.Leader == 2 || l.Leader == 3
	})
}

// Opening a FIFO blocks as opening a file on a stuck volume does.
func TestRunEndsWhenQuorumStateHangs(t *testing.T) {
	t.Parallel()
	cfg := loneConfig(t)
	cfg.StateMachine, cfg.Snapshots, cfg.StoreTimeout = newMachine(), &snapshots{}, 3*time.Second
	fifo := filepath.Join(cfg.Dir, "quorum-state.tmp")
	if err := syscall.Mkfifo(fifo, 0o644); err != nil {
		t.Fatal(err)
	}
	l, err := raftlog.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	run(t, l).mustEndWith(t, "the disk hangs")
	reader, err := os.OpenFile(fifo, os.O_RDONLY|syscall.O_NONBLOCK, 0) // releases the write
	if err != nil {
		t.Fatal(err)
	}
	_ = reader.Close()
}
