package decide

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// replicaRules describes the brokers 1, 2, ... by one text each: "away", "unheard", "unable",
// or "EPOCH/LEO" followed by any of whole, incomplete, damaged, offline, rebooted, uncreated, waited, stale, reached=OFFSET,
// from=EPOCHSTART, after=PREVIOUSEPOCH, hw=HIGHWATERMARK and upto=DAMAGEEND. By default, the last epoch has one
// record, and the previous epoch is unknown.
func replicaRules(t *testing.T, p *metadata.Partition, replicas []string) rules {
	logs := map[protocol.NodeID]*brokerLogs{}
	for i, text := range replicas {
		id := protocol.NodeID(i + 1)
		p.Replicas = append(p.Replicas, id)
		switch text {
		case "away", "unheard":
		case "unable":
			logs[id] = &brokerLogs{}
		default:
			l := logreport.Log{LeaderEpoch: p.LeaderEpoch}
			if _, err := fmt.Sscanf(text, "%d/%d", &l.LastEpoch, &l.LEO); err != nil {
				t.Fatalf("%q: %v", text, err)
			}
			l.EpochStart, l.PreviousEpoch = l.LEO-1, -1
			for key, field := range map[string]any{"from=": &l.EpochStart, "after=": &l.PreviousEpoch, "hw=": &l.HighWatermark, "upto=": &l.DamageEnd, "reached=": &l.Reached} {
				if _, value, ok := strings.Cut(text, key); ok {
					if _, err := fmt.Sscan(value, field); err != nil {
						t.Fatalf("%q: %v", text, err)
					}
				}
			}
			for word, state := range map[string]logreport.State{
				"whole": logreport.Whole, "incomplete": logreport.Incomplete, "damaged": logreport.Damaged, "offline": logreport.Offline,
				"rebooted": logreport.Rebooted, "uncreated": logreport.NeverCreated,
			} {
				if strings.Contains(text, word) {
					l.State |= state
				}
			}
			if strings.Contains(text, "stale") {
				l.LeaderEpoch--
			}
			logs[id] = &brokerLogs{latest: &logreport.Report{}, waited: strings.Contains(text, "waited"), logs: map[partitionID]logreport.Log{{}: l}}
		}
	}
	return rules{
		minISR: 2, elr: true,
		mayLead: func(id protocol.NodeID, _ protocol.UUID) bool { return replicas[id-1] != "away" },
		logsOf:  func(id protocol.NodeID) *brokerLogs { return logs[id] },
	}
}

// In each case the ISR and the ELR are empty. Broker 1 was the last leader, and 2 left the ISR after 3.
func TestRecoverLeader(t *testing.T) {
	unclean := func(r *rules) { r.unclean = true }
	for _, c := range []struct {
		name     string
		replicas []string
		change   func(*rules)
		want     string
	}{
		{"the last leader wins among equals", []string{"4/10 whole", "4/10 whole", "4/9 whole"}, nil, "1"},
		{"the epoch counts before the offset", []string{"-1/0 incomplete", "4/10 whole", "3/99 whole"}, nil, "2"},
		{"but not if a complete replica was in the ISR later", []string{"3/12 whole", "3/12 whole", "4/12 whole from=7"}, nil, "1"},
		{"which need not be the last leader", []string{"-1/0 incomplete", "3/12 whole", "4/15 whole from=7"}, nil, "2"},
		{"if none is complete, the overwritten records may be committed", []string{"3/12", "3/12", "4/12 whole from=7"}, nil, "3 lossy"},
		{"a higher epoch that only adds records wins", []string{"3/12 whole", "3/12 whole", "4/15 whole from=12 after=3"}, nil, "3"},
		{"also after epochs without records", []string{"1/12 whole", "1/12 whole", "4/15 whole from=12 after=1"}, nil, "3"},
		{"but not if it follows an older epoch", []string{"3/12 whole", "3/12 whole", "4/15 whole from=12 after=2"}, nil, "1"},
		{"nor if an epoch in between overwrites", []string{"2/12 whole", "2/12 whole", "4/15 whole from=12 after=3"}, nil, "1"},
		{"nor if one may overwrite", []string{"2/12 whole", "2/12 whole", "4/15 whole from=14 after=3 hw=7"}, nil, "1 lossy"},
		{"even while a replica is away", []string{"2/12 whole waited", "away", "4/15 whole from=14 after=3 hw=7"}, nil, "1 lossy"},
		{"unless it has more committed records", []string{"2/12 whole", "2/12 whole", "4/15 whole from=14 after=3 hw=13"}, nil, "3 lossy"},
		{"a log that was cut several epochs ago contests nothing", []string{"1/5 incomplete", "4/15 whole from=14 after=3", "4/14 whole after=3"}, nil, "2"},
		{"a doubtful log that had left the ISR early loses nothing", []string{"4/10", "4/10 whole", "4/9"}, nil, "1"},
		{"a log that restarted at the log start has no epoch", []string{"-1/0 incomplete", "3/5 whole", "-1/10 whole"}, nil, "3"},
		{"an intact log wins over an equal damaged one", []string{"4/10 whole damaged", "4/10 whole", "4/9 whole"}, nil, "2"},
		{"damage beyond all other logs was never committed", []string{"4/12 whole damaged upto=11", "4/10 whole", "4/10 whole"}, nil, "2"},
		{"nor beyond the records that they share", []string{"4/12 whole damaged upto=11 from=10 after=3", "3/10 whole", "3/15 whole"}, nil, "3"},
		{"damage that another replica can repair does not count", []string{"4/12 whole damaged upto=10", "4/10 whole", "4/9 whole"}, nil, "1"},
		{"without a complete replica it may be committed", []string{"4/12 whole damaged upto=11", "4/10", "4/10 whole"}, nil, "1"},
		{"or without ELR", []string{"4/12 whole damaged upto=11", "4/10 whole", "4/10 whole"}, func(r *rules) { r.elr = false }, "1"},
		{"as it may beside a restored copy", []string{"4/12 whole damaged upto=11 hw=8", "4/5 whole", "4/5 whole"}, nil, "1"},
		{"a last leader with such damage waits for the others", []string{"4/12 whole damaged upto=11 waited", "away", "away"}, nil, "none"},
		{"but only for a complete one", []string{"4/12 whole damaged upto=11 waited", "4/10 whole", "away"}, nil, "2"},
		{"a cut log wins if it is still the longest", []string{"4/10 incomplete", "4/9 whole", "4/9 whole"}, nil, "1"},
		{"two doubtful logs may have held the only copies", []string{"4/10", "4/10", "4/9 whole"}, nil, "1 lossy"},
		{"one may with min.insync.replicas=1", []string{"-1/0 incomplete", "4/10 whole"}, func(r *rules) { r.minISR = 1 }, "2 lossy"},
		{"the only replica leads with what it has", []string{"-1/0 incomplete"}, nil, "1 lossy"},

		{"a cut log waits for a replica that is away", []string{"4/10 incomplete waited", "away", "4/9 whole waited"}, nil, "none"},
		{"so does a last leader after a reboot", []string{"4/10 waited", "4/10 waited", "away"}, nil, "none"},
		{"unless a follower has all committed records", []string{"4/10 waited", "4/10 whole waited", "away"}, nil, "1"},
		{"and for one that is offline", []string{"4/10 waited", "-1/0 offline"}, nil, "none"},
		{"and for one that this controller has not heard", []string{"4/10 waited", "unheard"}, nil, "none"},
		{"a report from an earlier leader epoch does not count", []string{"4/10 waited", "4/9 whole stale"}, nil, "none"},
		{"followers wait for the last leader", []string{"away", "4/10 waited", "4/10 whole waited"}, nil, "none"},
		{"one with all committed records waits only a moment", []string{"away", "4/10 whole", "4/10 whole"}, nil, "none"},
		{"and then leads without a loss", []string{"away", "4/10 whole waited", "4/10 whole waited"}, nil, "2"},
		{"or lets a longer log lead", []string{"away", "4/10 whole waited", "4/11 whole"}, nil, "3"},
		{"but not if it may be a restored copy", []string{"away", "4/10 whole waited", "4/12 whole hw=11"}, nil, "none"},
		{"nor if it is damaged", []string{"away", "4/10 whole damaged waited", "away"}, nil, "none"},
		{"nor if the last leader may have committed alone", []string{"away", "4/10 whole waited", "4/10 whole waited"}, func(r *rules) { r.minISR = 1 }, "none"},
		{"a whole last leader waits a moment", []string{"4/10 whole", "away", "away"}, nil, "none"},
		{"and then leads", []string{"4/10 whole waited", "away", "away"}, nil, "1"},
		{"but yields to a longer log", []string{"4/10 whole waited", "4/11 whole", "away"}, nil, "2"},
		{"which may lack records if the last leader lacks committed ones", []string{"4/10 whole waited", "4/11 whole hw=11", "away"}, nil, "2 lossy"},

		{"a last leader that cannot report leads at once", []string{"unable", "away", "4/10 whole"}, nil, "1 lossy"},
		{"the last leader does not wait for one that cannot report", []string{"4/10", "unable", "away"}, nil, "1 lossy"},
		{"unless its log is incomplete", []string{"-1/0 incomplete waited", "unable", "4/10 whole"}, nil, "none"},

		{"an unclean election takes the best that responds", []string{"away", "4/9 waited", "4/10 whole"}, unclean, "3 lossy"},
		{"it does not wait for an offline replica", []string{"away", "4/9 waited", "-1/0 offline stale"}, unclean, "2 lossy"},
		{"it waits for the report of a running replica", []string{"away", "4/9 whole waited", "unheard"}, unclean, "none"},
		{"and a moment for the others after a restart", []string{"-1/0 incomplete", "away"}, unclean, "none"},
		{"it passes over an empty log for one that cannot report", []string{"away", "-1/0 incomplete waited", "unable"}, unclean, "3 lossy"},
		{"an operator's does not wait", []string{"-1/0 incomplete", "away"}, func(r *rules) { r.unclean, r.immediately = true, true }, "1 lossy"},
		{"an operator can choose a shorter log", []string{"away", "4/9 whole", "4/10 whole"}, func(r *rules) { r.chosen = new(protocol.NodeID(2)) }, "2 lossy"},
		{"but none that is away", []string{"away", "4/9 whole"}, func(r *rules) { r.chosen = new(protocol.NodeID(1)) }, "none"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := &metadata.Partition{Leader: protocol.NoNode, LeaderEpoch: 5, LastKnownELR: []protocol.NodeID{1}}
			r := replicaRules(t, p, c.replicas)
			p.FormerISR = p.Replicas
			if c.change != nil {
				c.change(&r)
			}
			got := "none"
			if rec := partitionChange(protocol.UUID{}, p, targetOf(p), r); rec != nil && rec.Leader >= 0 {
				if got = fmt.Sprint(rec.Leader); p.Changed(rec).UncleanEpoch > 0 {
					got += " lossy"
				}
			}
			if got != c.want {
				t.Errorf("%q elect %s, want %s", c.replicas, got, c.want)
			}
		})
	}
}

// A report ends before damaged last records, so a lagging replica can seem to have as much.
func TestDamagedLastRecordsAreTruncatedOnlyIfAnIntactReplicaIsComplete(t *testing.T) {
	for _, c := range []struct {
		replicas []string
		want     protocol.NodeID
	}{
		{[]string{"4/10 damaged", "4/10 incomplete damaged", "4/10 whole"}, 1},
		{[]string{"4/10 damaged", "4/10 whole", "4/10 whole"}, 2},
		{[]string{"4/10 damaged", "4/10 incomplete damaged", "4/11"}, 3},
	} {
		p := &metadata.Partition{Leader: protocol.NoNode, LeaderEpoch: 5, ELR: []protocol.NodeID{1}, LastKnownELR: []protocol.NodeID{1}}
		r := replicaRules(t, p, c.replicas)
		p.FormerISR = p.Replicas
		got := recoverLeader(protocol.UUID{}, p, targetOf(p), p.ELR, r)
		if got.leader != c.want || got.lossy {
			t.Errorf("%q give %+v, want a clean election of broker %d", c.replicas, got, c.want)
		}
	}
}

func TestEmptyAddedReplicaDoesNotMakeAnElectionLossless(t *testing.T) {
	p := &metadata.Partition{Leader: protocol.NoNode, LeaderEpoch: 5, AddingReplicas: []protocol.NodeID{1}, RemovingReplicas: []protocol.NodeID{2}, FormerISR: []protocol.NodeID{2}}
	r := replicaRules(t, p, []string{"-1/0 whole", "-1/0 incomplete"})
	if rec := partitionChange(protocol.UUID{}, p, targetOf(p), r); rec == nil || p.Changed(rec).UncleanEpoch == 0 {
		t.Errorf("got %+v, want an unclean election", rec)
	}
}

func TestRaisedMinISRDoesNotMakeAnElectionLossless(t *testing.T) {
	p := &metadata.Partition{Leader: protocol.NoNode, LeaderEpoch: 5, FormerISR: []protocol.NodeID{1}}
	r := replicaRules(t, p, []string{"-1/0 incomplete", "4/9 whole", "4/9 whole"})
	if rec := partitionChange(protocol.UUID{}, p, targetOf(p), r); rec == nil || p.Changed(rec).UncleanEpoch == 0 {
		t.Errorf("got %+v, want an unclean election", rec)
	}
}

func TestWholeLastLeaderIsNotOverwrittenAfterASnapshotWithoutFormerISR(t *testing.T) {
	p := &metadata.Partition{Leader: protocol.NoNode, LeaderEpoch: 5, LastKnownELR: []protocol.NodeID{1}}
	r := replicaRules(t, p, []string{"3/12 whole", "3/12 whole", "4/12 whole from=7"})
	if rec := partitionChange(protocol.UUID{}, p, targetOf(p), r); rec == nil || rec.Leader != 1 || p.Changed(rec).UncleanEpoch != 0 {
		t.Errorf("got %+v, want a clean election of broker 1", rec)
	}
}

// Without ELR, no record tells replay that min.insync.replicas has changed. Here it was 1 while
// broker 1 was alone in the ISR, and is 2 now.
func TestRaisedMinISRDoesNotMakeAnElectionLosslessWithoutELR(t *testing.T) {
	p := &metadata.Partition{Leader: protocol.NoNode, LeaderEpoch: 5, FormerISR: []protocol.NodeID{1, 2, 3}}
	r := replicaRules(t, p, []string{"-1/0 incomplete", "4/9 whole", "4/9 whole"})
	r.elr = false
	if rec := partitionChange(protocol.UUID{}, p, targetOf(p), r); rec == nil || rec.Leader != 2 || p.Changed(rec).UncleanEpoch == 0 {
		t.Errorf("got %+v, want an unclean election of broker 2", rec)
	}
}

func TestUncleanElectionDescribesItsLoss(t *testing.T) {
	for _, c := range []struct {
		replicas []string
		tiered   bool
		want     string
	}{
		{[]string{"4/100 rebooted", "4/90 incomplete rebooted reached=200"}, false, "100 to 200: the machine of broker 1 has lost power"},
		{[]string{"4/100 incomplete reached=200", "4/200 rebooted"}, false, "200 to 200: the machine of broker 2"},
		{[]string{"away", "4/100 waited"}, false, "100 to 100: broker 2 was elected while the replicas on brokers [1]"},
		{[]string{"-1/0 incomplete"}, true, "-1 to 0: the log of broker 1 was missing"},
		{[]string{"4/100 whole", "4/90 incomplete rebooted reached=100"}, false, "none"},
		{[]string{"-1/0 incomplete uncreated", "-1/0 rebooted"}, false, "none"},
		{[]string{"-1/0 rebooted", "-1/0 incomplete uncreated", "-1/0 incomplete uncreated"}, false, "none"},
		{[]string{"-1/0 rebooted", "-1/0 rebooted", "-1/0 incomplete uncreated"}, false, "0 to 0: the machine of broker 1"},
		{[]string{"unable"}, false, "none"},
	} {
		p := &metadata.Partition{Leader: protocol.NoNode, LeaderEpoch: 5, LastKnownELR: []protocol.NodeID{1}}
		r := replicaRules(t, p, c.replicas)
		r.unclean, r.tiered = true, c.tiered
		got := "none"
		if e := p.Changed(partitionChange(protocol.UUID{}, p, targetOf(p), r)).UncleanElections.Last(); e.LeaderEpoch == 6 {
			got = fmt.Sprintf("%d to %d: %s", e.From, e.To, e.Reason)
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%q: the loss is %q, want %q", c.replicas, got, c.want)
		}
	}
}
