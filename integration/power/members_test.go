//go:build integration

package power

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
)

// groupType is a protocol with which franz-go joins the group "readers".
type groupType struct {
	options []kgo.Opt
	share   bool
}

var groupTypes = map[string]groupType{
	"classic":  {options: []kgo.Opt{kgo.ConsumerGroup("readers"), kgo.HeartbeatInterval(200 * time.Millisecond)}},
	"consumer": {options: []kgo.Opt{kgo.ConsumerGroup("readers"), kgo.ServerSideBalancer()}},
	"share":    {options: []kgo.Opt{kgo.ShareGroup("readers")}, share: true},
}

// member is a consumer that keeps running through an outage.
type member struct {
	site   *site
	client *kgo.Client
	share  bool
}

func (s *site) join(group groupType, topic string) *member {
	s.T.Helper()
	options := append([]kgo.Opt{kgo.ConsumeTopics(topic), kgo.FetchMaxWait(200 * time.Millisecond)}, group.options...)
	return &member{site: s, client: s.NewClient(options...), share: group.share}
}

// consume polls until the member has received the numbers from first to last, and has committed them.
// It allows repeated records and errors, as an at-least-once application does.
func (m *member) consume(first, last int) {
	s := m.site
	s.T.Helper()
	var got []string
	s.eventually(func() error {
		ctx, cancel := context.WithTimeout(s.T.Context(), 200*time.Millisecond)
		defer cancel()
		fetches := m.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil && ctx.Err() == nil {
			s.T.Logf("poll: %v", err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		return errors.Join(m.commit(), lacking(got, numbers(first, last)))
	})
}

func (m *member) commit() error {
	if !m.share {
		return m.client.CommitUncommittedOffsets(m.site.Within())
	}
	m.client.MarkAcks(kgo.AckAccept)
	return m.client.FlushAcks(m.site.Within())
}

// The group rebalances after the rest. If the coordinators lose that, they know the first member at an
// earlier epoch, and know neither the second member nor the share state of its topic.
func TestRunningMembersReceiveEveryLaterRecord(t *testing.T) {
	eachCase(t, groupTypes, func(t *testing.T, fs loopdisk.FileSystem, group groupType) {
		cases := map[string][]string{
			"topics kept":            {"orders", "refunds"},
			"group coordinator kept": {offsetsTopic},
			"nothing kept":           nil,
		}
		if group.share {
			cases["share coordinator kept"] = []string{shareStateTopic}
			cases["both coordinators kept"] = []string{offsetsTopic, shareStateTopic}
		}
		for name, writtenBack := range cases {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				runMembersThroughOutage(startSite(t, fs, 1), group, writtenBack)
			})
		}
	})
}

func runMembersThroughOutage(s *site, group groupType, writtenBack []string) {
	clustertest.CreateOnAll(s.World, "orders", 1)
	clustertest.CreateOnAll(s.World, "refunds", 1)
	grouptest.Configure(s.World, "readers", "share.auto.offset.reset", "earliest")
	members := map[string]*member{"orders": s.join(group, "orders")}
	deliver := func(first, last int) {
		for topic := range members {
			s.write(topic, first, last)
		}
		for topic, m := range members {
			s.T.Logf("consuming %d to %d from %s", first, last, topic)
			m.consume(first, last)
		}
	}
	deliver(1, 100)
	s.rest()
	members["refunds"] = s.join(group, "refunds")
	deliver(101, 200)
	s.writeBack(writtenBack...)
	s.outage()
	deliver(1001, 1200)

	// Successors show that the group still rebalances, and that its positions are not ahead of the topics.
	for topic, m := range members {
		m.client.Close()
		members[topic] = s.join(group, topic)
	}
	deliver(2001, 2010)
}
