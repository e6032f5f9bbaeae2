package balancer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/protocol"
)

// needsDiskMove is the obstacle of a replica that fits only its own broker, within which the balancer moves nothing.
const needsDiskMove balancerstate.Obstacle = "fits only another log directory of that broker; use klamm broker disk move"

// shortDir is a log directory that has less than an eighth of its space free.
type shortDir struct {
	broker protocol.NodeID
	balance.Disk
}

// excess returns the bytes that the directory must lose to have a fifth of its space free.
func (d shortDir) excess() int64 { return -d.ComfortableBytes(roomyShare) }

// planRelief returns the moves that free a fifth of each log directory that has less than an eighth free.
func (p *pass) planRelief() []item {
	if len(p.shortDirs()) == 0 || p.plan.stalled == balancerstate.Relief {
		return nil
	}
	p.ask(true)
	short := p.shortDirs() // from the newer survey
	if len(short) == 0 {
		return nil
	}
	if state, why := p.whyNotNow(); why != "" {
		p.addWork(balancerstate.Work{Reason: balancerstate.Relief, State: state, Bytes: short[0].excess(), Why: why})
		return nil
	}
	items := p.relieve(short)
	if !p.isSettled() {
		if len(items) > 0 {
			// A relief has priority, so the other plan must not delay it any further.
			p.plan.discard()
		}
		p.addWork(balancerstate.Work{
			Reason: balancerstate.Relief, State: balancerstate.Waiting, Bytes: short[0].excess(),
			Why: fmt.Sprintf("broker %d is short of space, but the last moves may still free some", short[0].broker),
		})
		return nil
	}
	for _, dir := range short {
		if !slices.ContainsFunc(items, func(it item) bool { return it.leaves(dir.broker) }) {
			p.reportUnrelieved(dir, len(items) > 0)
		}
	}
	return items
}

func (it item) leaves(id protocol.NodeID) bool {
	return slices.Contains(it.was, id) && !slices.Contains(it.want, id)
}

// shortDirs returns the directories that need a relief, the fullest first.
func (p *pass) shortDirs() (short []shortDir) {
	for _, id := range slices.Sorted(maps.Keys(p.disks.brokers)) {
		for _, dir := range p.disks.brokers[id].online {
			if isShort(dir) {
				short = append(short, shortDir{id, dir})
			}
		}
	}
	slices.SortStableFunc(short, func(a, b shortDir) int { return cmp.Compare(a.UsableBytes(), b.UsableBytes()) })
	return short
}

// occupies reports whether a replica of the partition takes space in a directory.
func (p *pass) occupies(part partition, dir shortDir) bool {
	if !slices.Contains(part.Replicas, dir.broker) {
		return false
	}
	found, _ := p.disks.dirOf(dir.broker, part.name())
	return found.Path == dir.Path && p.disks.sizeOn(dir.broker, part.name()) > 0
}

// checkRelief returns the rule that keeps a replica on its broker.
func (p *pass) checkRelief(part partition, from protocol.NodeID) balancerstate.Obstacle {
	return cmp.Or(p.rules.CheckSource(part.topic, part.Partition, balancerstate.Relief, from), p.checkReports(part, balancerstate.Relief))
}

// relieve returns the moves out of the directories, ordered like the brokers of those directories.
func (p *pass) relieve(short []shortDir) []item {
	brokers, placed, parts := p.movableLayout(balancerstate.Relief)
	var shortages []balance.Shortage
	for _, dir := range short {
		s := balance.Shortage{Broker: int32(dir.broker), Bytes: dir.excess()}
		for i, part := range parts {
			if p.occupies(part, dir) && p.checkRelief(part, dir.broker) == balancerstate.None {
				s.Movable = append(s.Movable, i)
			}
		}
		shortages = append(shortages, s)
	}
	items := itemsOf(parts, balance.Relieve(brokers, placed, shortages), balancerstate.Relief, "")
	urgency := func(it item) int {
		return slices.IndexFunc(short, func(d shortDir) bool { return it.leaves(d.broker) })
	}
	slices.SortStableFunc(items, func(a, b item) int { return urgency(a) - urgency(b) })
	return items
}

// reportUnrelieved says why each replica stays in a directory. othersMove is set if other directories are being relieved.
func (p *pass) reportUnrelieved(dir shortDir, othersMove bool) {
	prefix := fmt.Sprintf("cannot leave broker %d, which is short of space in %s, because it ", dir.broker, dir.Path)
	isEmpty := true
	for part := range p.partitions {
		if !p.occupies(part, dir) {
			continue
		}
		isEmpty = false
		obstacle := p.checkRelief(part, dir.broker)
		switch {
		case obstacle != balancerstate.None:
		case !p.hasRoomElsewhere(part) && p.hasRoomInOtherDir(part, dir.broker):
			obstacle = needsDiskMove
		case !p.hasRoomElsewhere(part):
			obstacle = p.whyNoTarget(part)
		case othersMove:
			p.await(part, balancerstate.Relief, "waits for the relief of another broker")
			continue
		default:
			obstacle = losesRack
		}
		p.hold(part, balancerstate.Relief, balancerstate.Obstacle(prefix)+obstacle)
	}
	if isEmpty {
		p.addWork(balancerstate.Work{
			Reason: balancerstate.Relief, State: balancerstate.Blocked, Bytes: dir.excess(),
			Why: fmt.Sprintf("broker %d is short of space in %s, where it has no records to move; "+
				"see klamm storage log strays on that broker, and look for other files on the volume", dir.broker, dir.Path),
		})
	}
}

// hasRoomElsewhere reports whether a broker in any rack could take a replica for a relief.
func (p *pass) hasRoomElsewhere(part partition) bool {
	for id := range p.disks.brokers {
		if !slices.Contains(part.Replicas, id) && p.accepts(id) && p.hasRoom(id, p.size(part), balancerstate.Relief) {
			return true
		}
	}
	return false
}

// hasRoomInOtherDir reports whether a replica in a short directory would fit another one of its broker.
func (p *pass) hasRoomInOtherDir(part partition, id protocol.NodeID) bool {
	return slices.ContainsFunc(p.room[id], func(d balance.Disk) bool { return d.ComfortableBytes(roomyShare) >= p.size(part) })
}
