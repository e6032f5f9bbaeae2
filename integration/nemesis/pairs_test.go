//go:build integration

package nemesis

import (
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol/batch"
)

// pair is two faults that together leave no replica which is known to be complete. The
// simulation plays all pairs; these are the ten that come closest to the last copy.
type pair struct {
	name, does string
	brokers    int
	// buildsVolatile is set if strike uses world.volatile.
	buildsVolatile bool
	// strike gets the three replicas in a random order, and leaves brokers dead. The first is
	// the last to start again.
	strike func(w *world, a, b, c int32)
}

var pairs = []pair{
	{
		name:    "crash-wiped",
		does:    "all brokers crash, and the last leader's disk is replaced",
		brokers: 3,
		strike: func(w *world, a, b, c int32) {
			w.killInTurn(c, b, a)
			w.replaceDisk(a)
		},
	},
	{
		name:    "crash-changed-byte",
		does:    "all brokers crash, and bytes change in the last leader's logs",
		brokers: 3,
		strike: func(w *world, a, b, c int32) {
			w.killInTurn(c, b, a)
			w.changeBytes(a)
		},
	},
	{
		name:    "crash-missing-directory",
		does:    "all brokers crash, and the last leader's partition directories are deleted",
		brokers: 3,
		strike: func(w *world, a, b, c int32) {
			w.killInTurn(c, b, a)
			w.removePartitions(a)
		},
	},
	{
		name:    "wiped-changed-byte",
		does:    "after a crash of all, one disk is replaced and bytes change on another",
		brokers: 3,
		strike: func(w *world, a, b, c int32) {
			w.kill(a, b, c)
			w.replaceDisk(a)
			w.changeBytes(b)
		},
	},
	{
		name:    "two-missing-directories",
		does:    "two brokers shut down cleanly and lose their partition directories, while the third has crashed",
		brokers: 3,
		strike: func(w *world, a, b, c int32) {
			w.stop(a)
			w.removePartitions(a)
			w.kill(c)
			w.stop(b)
			w.removePartitions(b)
		},
	},
	{
		name:           "power-loss-wiped",
		does:           "one broker loses power, another its disk, and the third crashes",
		brokers:        3,
		buildsVolatile: true,
		strike: func(w *world, a, b, c int32) {
			w.stop(b)
			w.Node(b).Use(w.volatile)
			w.start(b)
			w.awaitWhole()
			w.goesOn()
			w.kill(a, b, c)
			w.Node(b).Use(harness.Binary(w.T))
			w.replaceDisk(a)
		},
	},
	{
		name:    "isolation-wiped",
		does:    "one replica is isolated, and of the two that go on one loses its disk and one crashes",
		brokers: 3,
		strike: func(w *world, a, b, c int32) {
			w.fault("isolate %d", c)
			w.net.Isolate(c)
			w.goesOn()
			w.killInTurn(b, a)
			w.replaceDisk(a)
			w.net.Heal()
		},
	},
	{
		name:    "freeze-missing-directory",
		does:    "one replica is frozen, and of the two that go on one loses its directories and one crashes",
		brokers: 3,
		strike: func(w *world, a, b, c int32) {
			w.freeze(c)
			w.awaitNewLeader(c)
			w.goesOn()
			w.killInTurn(b, a)
			w.removePartitions(a)
			w.thaw(c)
		},
	},
	{
		name:    "full-disk-wiped",
		does:    "one disk is full, and of the two that go on one is replaced after a crash of all",
		brokers: 3,
		strike: func(w *world, a, b, c int32) {
			w.stop(c)
			w.Node(c).MountVolume(100 << 20)
			w.start(c)
			w.awaitWhole()
			w.fault("the disk of %d is full", c)
			free := w.Node(c).Fill(2 << 20)
			w.awaitNewLeader(c)
			w.goesOn()
			w.killInTurn(c, b, a)
			w.replaceDisk(a)
			w.start(b, c)
			free()
		},
	},
	{
		name:    "reassignment-wiped",
		does:    "all brokers crash during a reassignment, and a disk is replaced",
		brokers: 4,
		strike: func(w *world, a, b, c int32) {
			w.replicas = []int32{a, b, 4}
			w.fault("move to %v", w.replicas)
			w.Move(topic, slices.Repeat([][]int32{w.replicas}, partitions)...)
			w.kill(a, b, c, 4)
			w.replaceDisk(a)
		},
	},
}

// firstPair is the number of the first pair with separate controllers. Those on combined
// nodes follow.
const firstPair = 32

func init() {
	for i, p := range slices.Concat(pairs, pairs) {
		s := scenario{
			number: firstPair + i, name: p.name, does: p.does, brokers: p.brokers, dynamic: true, run: p.run,
			settings: []string{"klamm.scrub.interval.ms=1000"}, buildsVolatile: p.buildsVolatile,
		}
		if s.combined = i >= len(pairs); s.combined {
			s.name += "-combined"
		}
		register(s)
	}
}

// run strikes once: a second round would find a cluster that the first has changed.
func (p pair) run(w *world) {
	w.awaitPreferredLeaders()
	order := w.rand.Perm(3)
	a := int32(order[0] + 1)
	directory := w.Node(a).Meta("directory.id")
	p.strike(w, a, int32(order[1]+1), int32(order[2]+1))
	others := slices.DeleteFunc(w.brokers(), func(id int32) bool { return id == a || !w.dead[id] })
	w.start(others...)
	w.rest(time.Second)
	w.start(a)
	if w.combined && w.Node(a).Meta("directory.id") != directory {
		w.changeVoters("replace", a)
	}
	w.goesOn()
	w.awaitWhole()
	w.awaitPreferredLeaders() // a damaged replica is not elected before its repair
	for _, id := range w.replicas {
		w.Await(fmt.Sprint("the logs of broker ", id, " to be intact"), func() bool { return w.intact(id) })
	}
}

// killInTurn gives the controller time to see each crash, so that the last broker is the last leader.
func (w *world) killInTurn(ids ...int32) {
	for _, id := range ids {
		w.kill(id)
		w.rest(time.Second)
	}
}

// replaceDisk wipes a broker, which may also be a voter.
func (w *world) replaceDisk(id int32) {
	if !w.combined {
		w.wipe(id)
		return
	}
	w.fault("wipe %d", id)
	w.Node(id).WipeDynamic()
}

func (w *world) removePartitions(id int32) {
	w.fault("remove the partition directories of %d", id)
	for p := range partitions {
		check.NoError(w.T, os.RemoveAll(w.Node(id).Data(fmt.Sprint(topic, "-", p))))
	}
}

// changeBytes damages the first batch of half of the partitions, and the last batch of the others.
func (w *world) changeBytes(id int32) {
	for p := range int32(partitions) {
		w.flip(id, w.lastSegment(id, p), []int64{batch.HeaderSize + 2, -2}[p%2])
	}
}

// intact reports whether all whole batches in a broker's segments have valid CRCs.
func (w *world) intact(id int32) bool {
	for p := range int32(partitions) {
		for _, path := range w.Node(id).Segments(topic, p) {
			for b, rest, err := batch.Next(w.content(path)); err == nil; b, rest, err = batch.Next(rest) {
				if b.CheckCRC() != nil {
					return false
				}
			}
		}
	}
	return true
}
