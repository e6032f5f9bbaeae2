//go:build integration

package nemesis

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/mutation"
	"github.com/klamm/klamm/protocol"
)

func (w *world) raftStore(id int32) string {
	return w.Node(id).Data(protocol.MetadataTopic+"-0", "raft.db")
}

var _ = register(scenario{
	number: 18, name: "raft-sync-fails",
	does: "fsync of the active controller's Raft store fails or hangs; another is elected within 8 s, and it exits after an error but outlasts a hang",
	run: func(w *world) {
		faults := []string{"error=EIO", "delay_enter=23s"}
		for round := 0; w.next(2*time.Second) || round < len(faults); round++ {
			victim, fault := w.active(), faults[round%len(faults)]
			elections := func() (n int) {
				for _, id := range w.otherControllers(victim) {
					n += len(elected.FindAllString(w.Node(id).Log(), -1))
				}
				return n
			}
			before := elections()
			w.fault("syncs of controller %d: %s", victim, fault)
			w.BreakSyncs(w.Node(victim), fault, w.raftStore(victim))
			began := time.Now()
			w.within(began, 8*time.Second, "another controller", func() bool { return elections() > before })
			if fault == faults[0] {
				w.within(began, 5*time.Second, "the controller to exit", w.Node(victim).Exited)
			} else if w.rest(25 * time.Second); w.Node(victim).Exited() {
				w.T.Errorf("controller %d has exited after a slow write", victim)
			}
			w.awaitController(victim)
			w.goesOn()
			w.Node(victim).Kill()
			w.start(victim)
			w.SameMetadata(w.Controllers...)
		}
	},
})

// within is Await for something that is promised within a time after a fault began.
func (w *world) within(began time.Time, limit time.Duration, what string, ok func() bool) {
	w.T.Helper()
	w.Await(what, ok)
	took := time.Since(began).Round(time.Millisecond)
	if w.T.Logf("waited %v for %s", took, what); took > limit {
		w.T.Errorf("that is more than %v", limit)
	}
}

var _ = register(scenario{
	number: 22, name: "controller-behind-snapshot",
	// Committing as many entries as Raft normally keeps before a snapshot takes minutes.
	variant:  new(mutation.Variant("raftlog/config.go", "trailingEntries = 10240", "trailingEntries = 100")),
	settings: []string{"metadata.log.max.record.bytes.between.snapshots=20000"},
	does:     "a controller dies with uncommitted entries, and returns after the others have truncated their logs",
	run: func(w *world) {
		for round := 0; w.next(time.Second) || round == 0; round++ {
			victim, uncommitted := w.diverge()
			// Enough for several more snapshots, the last of which truncates past the victim's log.
			w.commitEntries(w.active(), 400)

			before := len(w.Node(victim).Log())
			w.start(victim)
			w.SameMetadata(w.Controllers...)
			w.goesOn()
			installs := strings.Count(w.Node(victim).Log()[before:], "metadata replaced by a snapshot")
			if w.T.Logf("%d snapshots installed", installs); installs < 1 || installs > 2 {
				w.T.Error("want one or two")
			}
			if w.Partitions(uncommitted) != nil {
				w.T.Errorf("topic %s exists", uncommitted)
			}
		}
	},
})

// diverge kills the active controller once it alone has stored the creation of a topic. It
// tries again if another entry was in flight, and spares 101, whose history is checked later.
func (w *world) diverge() (victim int32, name string) {
	w.T.Helper()
	w.Await("a controller with an uncommitted entry", func() bool {
		victim, name = w.active(), fmt.Sprint("uncommitted-", w.rand.Int32())
		if victim != 101 {
			client := w.NewClient(kgo.SeedBrokers(w.Node(victim).Controller))
			defer client.Close()
			w.fault("nothing from controller %d reaches the others", victim)
			for _, other := range w.otherControllers(victim) {
				w.net.Drop(victim, other)
			}
			w.T.Logf("create %s: %v", name, createTopic(w, client.SeedBrokers()[0], name))
		}
		w.kill(victim)
		w.awaitController(victim)
		w.mend()
		stored := bytes.Contains(w.content(w.raftStore(victim)), []byte(name))
		if !stored {
			w.start(victim)
			w.SameMetadata(w.Controllers...)
		}
		return stored
	})
	return victim, name
}

// commitEntries has the active controller commit Raft entries, one for each request.
func (w *world) commitEntries(active int32, count int) {
	w.T.Helper()
	w.fault("commit %d entries", count)
	client := w.NewClient(kgo.SeedBrokers(w.Node(active).Controller))
	defer client.Close()
	for i := range count {
		req := kmsg.NewPtrAlterClientQuotasRequest()
		req.Entries = append(req.Entries, harness.Quota("client-id=absent", fmt.Sprint("producer_byte_rate=", i+1)))
		resp, err := req.RequestWith(w.T.Context(), client.SeedBrokers()[0])
		if err != nil || resp.Entries[0].ErrorCode != 0 {
			w.T.Fatalf("entry %d: %+v, %v", i, resp, err)
		}
	}
}
