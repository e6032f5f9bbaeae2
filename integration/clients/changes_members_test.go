//go:build integration

package clients

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/clustertest"
)

type groupType string

const (
	classic  groupType = "classic"
	consumer groupType = "consumer"
	share    groupType = "share"
	streams  groupType = "streams"
)

// changeMember is the only member of a group. Without a position, a share group starts at the end of
// a partition, which is its default, and the others at the start.
type changeMember interface {
	subscribe(topics ...string) error
	// close commits or accepts what the member has read, and leaves the group.
	close() error
}

type memberLibrary func(bootstrap []string, kind groupType, topic string, in *inbox) (changeMember, error)

// inbox collects what a member delivers.
type inbox struct {
	mu     sync.Mutex
	values []string
	times  []time.Time // when each value arrived
	err    error       // that has ended the member
}

func (in *inbox) add(value string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.values, in.times = append(in.values, value), append(in.times, time.Now())
}

func (in *inbox) fail(err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.err = err
}

// groupReader is a member and what it has delivered.
type groupReader struct {
	*trial
	member changeMember
	kind   groupType
	inbox  *inbox
	close  func() error
}

func (r *trial) join(library memberLibrary, kind groupType) groupReader {
	in := new(inbox)
	m, err := library(r.Bootstrap(), kind, r.topic, in)
	r.must("create the member", err)
	closeOnce := sync.OnceValue(m.close)
	r.T.Cleanup(func() { _ = closeOnce() }) // its results have been checked
	return groupReader{r, m, kind, in, closeOnce}
}

// write uses a new producer, which knows nothing of the topic's past.
func (r *trial) write(topic string, partition int32, values ...string) []string {
	r.T.Helper()
	client := r.NewClient(kgo.UnknownTopicRetries(-1))
	defer client.Close()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
	}
	r.must("write to "+topic, client.ProduceSync(r.Within(), records...).FirstErr())
	return values
}

// delivered returns those of the values that the member has delivered, as often as it has.
func (m groupReader) delivered(values []string) []string {
	m.T.Helper()
	m.inbox.mu.Lock()
	defer m.inbox.mu.Unlock()
	m.must("the member has ended", m.inbox.err)
	return slices.DeleteFunc(slices.Clone(m.inbox.values), func(v string) bool { return !slices.Contains(values, v) })
}

func (m groupReader) expect(values []string) {
	m.T.Helper()
	m.Await(fmt.Sprint("the delivery of ", values), func() bool {
		return len(slices.Compact(slices.Sorted(slices.Values(m.delivered(values))))) == len(values)
	})
}

// expectNone is called once a later record has been delivered.
func (m groupReader) expectNone(why string, values []string) {
	m.T.Helper()
	if got := m.delivered(values); len(got) > 0 {
		m.T.Errorf("delivered %v, %s", got, why)
	}
}

// awaitPosition waits until a share group has its position in a topic that is new to it.
func (m groupReader) awaitPosition(topic string) {
	m.T.Helper()
	if m.kind == share {
		m.probe(topic)
	}
}

// probe writes records until the member delivers one.
func (m groupReader) probe(topic string) {
	m.T.Helper()
	var probes []string
	m.Await("a record of "+topic, func() bool {
		probes = append(probes, m.write(topic, 0, fmt.Sprint("probe-", topics.Add(1)))...)
		return len(m.delivered(probes)) > 0
	})
}

// start joins the group, and reads the first records.
func (r *trial) start(library memberLibrary, kind groupType) (m groupReader, before []string) {
	m = r.join(library, kind)
	m.awaitPosition(r.topic)
	before = r.write(r.topic, 0, clustertest.Numbered("before", 10)...)
	m.expect(before)
	return m, before
}

// checkRunningMember checks that a member delivers all that is written after the change.
func (r *trial) checkRunningMember(library memberLibrary, kind groupType) {
	m, _ := r.start(library, kind)
	partition := r.apply()
	if r.change == recreated {
		// A consumer may take the new topic for the old one, truncated, and skip what was
		// written before it noticed. That depends on timing, on Kafka too.
		m.probe(r.topic)
	}
	m.expect(r.write(r.topic, partition, clustertest.Numbered("after", 3)...))
	m.expect(r.write(r.topic, 0, "last"))
}

// checkStoppedMember makes the change while the group is empty, and checks that the next member
// delivers exactly the records that exist and that the group has not read.
func (r *trial) checkStoppedMember(library memberLibrary, kind groupType) {
	m, before := r.start(library, kind)
	r.must("close the member", m.close())
	unread := r.write(r.topic, 0, clustertest.Numbered("unread", 3)...)
	after := r.write(r.topic, r.apply(), clustertest.Numbered("after", 20)...)
	m = r.join(library, kind)
	if r.change == recreated && kind == share {
		m.awaitPosition(r.topic)
		m.expectNone("which are older than the group's first position in the topic", after)
	} else {
		m.expect(after)
	}
	if r.change == recreated || r.change == emptied {
		m.expectNone("which are deleted", unread)
	} else {
		m.expect(unread)
	}
	m.expectNone("which the group had read", before)
}

// checkSubscription checks that a group keeps its position in a topic while it reads another.
func (r *trial) checkSubscription(library memberLibrary, kind groupType) {
	m, _ := r.start(library, kind)
	other := r.topic + "-other"
	r.create(other)
	old := r.write(other, 0, clustertest.Numbered("old", 3)...)
	r.must("subscribe", m.member.subscribe(other))
	m.awaitPosition(other)
	m.expect(r.write(other, 0, clustertest.Numbered("other", 3)...))
	if kind == share {
		m.expectNone("which are older than the group's first position in the topic", old)
	} else {
		m.expect(old)
	}
	missed := r.write(r.topic, 0, clustertest.Numbered("missed", 3)...)
	r.must("subscribe", m.member.subscribe(r.topic, other))
	m.expect(append(missed, r.write(other, 0, "last")...))
}
