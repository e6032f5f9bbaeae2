package replica

import (
	"errors"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// duringCopy runs a function while a partition copies records, for which it has released its lock.
type duringCopy struct {
	events
	run func()
}

func (d duringCopy) keep(*Partition, partitionLog, storage.Loss) error {
	d.run()
	return nil
}

func (p *Partition) setTiered(tiered bool) {
	config := *p.Config()
	config.Log.Tiered = tiered
	p.setConfig(&config)
}

func tryAppend(p *Partition) error {
	_, err := p.AppendAsLeader(records(1), false, storage.AppendOptions{})
	return err
}

// continuation replaces the log of formerLeader with an empty one at offset 10.
var continuation = Continuation{RemotePrefix: storage.RemotePrefix{LogStartOffset: 10, End: 10}, LEO: 6}

func TestNothingIsAppendedWhileTheLogIsReplaced(t *testing.T) {
	_, p := formerLeader(t)
	p.setTiered(true)
	var appended error
	p.events = duringCopy{p.events, func() {
		p.setTiered(false)
		appended = tryAppend(p)
	}}
	if err := p.LeadAfter(0, continuation); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(appended, protocol.ErrNotLeaderForPartition) {
		t.Errorf("an append to the log that was being replaced returned %v", appended)
	}
	if err := tryAppend(p); err != nil {
		t.Errorf("a topic that is no longer tiered refuses appends after the replacement: %v", err)
	}
}

func TestTieredLeaderServesAReplacedLogOnlyOnRequest(t *testing.T) {
	_, p := formerLeader(t)
	p.setTiered(true)
	if err := p.LeadAfter(0, continuation); err != nil {
		t.Fatal(err)
	}
	if err := tryAppend(p); !errors.Is(err, protocol.ErrNotLeaderForPartition) || !p.TierState().AwaitsManifest {
		t.Errorf("before StartServing, an append returned %v in the state %+v", err, p.TierState())
	}
	p.StartServing(0)
	if err := tryAppend(p); err != nil {
		t.Error(err)
	}
}
