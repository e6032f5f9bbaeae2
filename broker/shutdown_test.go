package broker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// The controller fences a broker when it permits its shutdown, which removes it from Metadata
// responses.
func TestBrokerStaysListedWhileItRedirectsClients(t *testing.T) {
	for name, test := range map[string]struct {
		members, transactional bool
		leadsISR               []protocol.NodeID
		want                   time.Duration
	}{
		"no clients":            {},
		"the only replica":      {leadsISR: []protocol.NodeID{1}},
		"a leadership":          {leadsISR: []protocol.NodeID{1, 2}, want: 500 * time.Millisecond},
		"group members":         {members: true, want: 500 * time.Millisecond},
		"transactional offsets": {transactional: true, want: 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.follow = true
			cfg := c.config()
			cfg.Retire = func(context.Context) bool { return test.members }
			cfg.NeedsLongFarewell = func() bool { return test.transactional }
			b, stop := startBroker(t, cfg)
			<-b.Serving()
			c.mu.Lock()
			c.publish(&record.RegisterBroker{BrokerID: 2, BrokerEpoch: 3})
			if topic := (protocol.UUID{1}); test.leadsISR != nil {
				c.publish(&record.Topic{Name: "t", TopicID: topic}, &record.Partition{TopicID: topic, Replicas: test.leadsISR, ISR: test.leadsISR, Leader: 1})
			}
			c.mu.Unlock()
			synctest.Wait()
			begin, released := time.Now(), make(chan time.Duration, 1)
			go func() {
				<-b.heartbeater.Load().released
				released <- time.Since(begin)
			}()
			if err := stop(); err != nil {
				t.Error(name, err)
			}
			if got, took := <-released, time.Since(begin); got < test.want || took > test.want+2*pendingBackoff {
				t.Errorf("%s: fenced after %v and stopped after %v, want both after %v", name, got, took, test.want)
			}
		})
	}
}

func TestFarewellDoesNotDelayTheHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, replicas := newCluster(t), protocol.UUID{1}, []protocol.NodeID{1, 2}
		c.publish(&record.RegisterBroker{BrokerID: 2, BrokerEpoch: 1})
		c.publish(&record.RegisterBroker{BrokerID: 1, BrokerEpoch: 1, InControlledShutdown: true}, &record.Topic{Name: "t", TopicID: topic},
			&record.Partition{TopicID: topic, Replicas: replicas, ISR: replicas, Leader: 2})
		f := &farewell{node: 1, length: time.Second}
		expect := func(when string, want int64) {
			t.Helper()
			if got := f.offset(c.img); got != want {
				t.Errorf("%s: reported offset %d, want %d", when, got, want)
			}
		}
		first := c.img.Offset()
		expect("while the broker is in an ISR", first)
		c.publish(&record.PartitionChange{TopicID: topic, Leader: 2, ISR: []protocol.NodeID{2}, LeaderRecovery: record.RecoveryUnchanged})
		expect("after the last piece", first)
		time.Sleep(time.Second)
		expect("after the farewell", c.img.Offset())
	})
}

// When all nodes stop together, a broker that stayed would be left without a quorum to fence it.
func TestFarewellEndsWhenNoOtherBrokerRemains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.publish(&record.RegisterBroker{BrokerID: 2, BrokerEpoch: 1}, &record.RegisterBroker{BrokerID: 1, BrokerEpoch: 2, InControlledShutdown: true})
		f := &farewell{node: 1, length: time.Second}
		if got := f.offset(c.img); got != 0 {
			t.Errorf("reported offset %d while broker 2 takes over, want 0", got)
		}
		c.publish(&record.RegisterBroker{BrokerID: 2, BrokerEpoch: 1, InControlledShutdown: true})
		if got, left := f.offset(c.img), f.remaining(); got != c.img.Offset() || left > 0 {
			t.Errorf("reported offset %d with %v left, want %d at once", got, left, c.img.Offset())
		}
	})
}
