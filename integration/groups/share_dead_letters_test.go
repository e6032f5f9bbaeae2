//go:build integration

package groups

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// deadLetters returns the records of a topic as "KEY=VALUE HEADER...".
func (q *queue) deadLetters(topic string) (letters []string) {
	for _, r := range clustertest.Read(q.World, topic, 0, int(q.Count(topic))) {
		text := fmt.Sprintf("%s=%s", r.Key, r.Value)
		for _, h := range r.Headers {
			text += fmt.Sprintf(" %s=%s", strings.TrimPrefix(h.Key, "__dlq.errors."), h.Value)
		}
		letters = append(letters, strings.ReplaceAll(text, q.name, "Q"))
	}
	return letters
}

func TestRejectedAndExhaustedRecordsBecomeDeadLetters(t *testing.T) {
	for copied, records := range map[string][2]string{"true": {"1=value 1", "2=value 2"}, "false": {"=", "="}} {
		t.Run("copy="+copied, func(t *testing.T) {
			q := newQueue(t, "share.delivery.count.limit=2", "errors.deadletterqueue.copy.record.enable="+copied)
			topic := "dlq." + q.name
			q.configure("errors.deadletterqueue.topic.name=" + topic)
			q.put(3)
			a := q.consumer("a")
			a.expect("0-2/1")
			a.acknowledge(0, 2, accept, reject, release)
			a.expect("2-2/2")
			a.acknowledge(2, 2, release)
			q.awaitOffsets(3, 0)
			want := []string{
				records[0] + " topic=Q partition=0 offset=1 group=Q delivery.count=1 message=Offset rejected by client.",
				records[1] + " topic=Q partition=0 offset=2 group=Q delivery.count=2 message=Offset delivery count exceeded the threshold.",
			}
			if got := q.deadLetters(topic); !slices.Equal(got, want) {
				t.Errorf("the dead letters are\n%q, want\n%q", got, want)
			}
		})
	}
}

func TestDeadLettersFitTheTopicsBatchLimit(t *testing.T) {
	q := newQueue(t, "errors.deadletterqueue.copy.record.enable=true")
	topic := "dlq." + q.name
	q.CreateOn(topic, []int32{1})
	q.SetTopicConfigs(topic, "errors.deadletterqueue.group.enable=true", "max.message.bytes=1000")
	q.configure("errors.deadletterqueue.topic.name=" + topic)
	q.put(20)
	q.Produce(q.name, strings.Repeat("x", 2000))
	a := q.consumer("a")
	a.expect("0-20/1")
	a.acknowledge(0, 20, reject)
	q.awaitOffsets(21, 0)
	if got := q.deadLetters(topic); len(got) != 21 || !strings.HasPrefix(got[19], "19=value 19 ") || !strings.HasPrefix(got[20], "= topic=Q partition=0 offset=20 ") {
		t.Errorf("got %q, want 20 copies and the headers of the large record", got)
	}
}

func TestTopicsThatDoNotTakeDeadLettersGetNone(t *testing.T) {
	nodelog.Expect(t, "failed to write to the dead-letter topic")
	for prefix, enabled := range map[string]string{"dlq.": "false", "other.": "true"} {
		t.Run(prefix, func(t *testing.T) {
			q := newQueue(t)
			topic := prefix + q.name
			q.CreateOn(topic, []int32{1})
			q.SetTopicConfigs(topic, "errors.deadletterqueue.group.enable="+enabled)
			q.configure("errors.deadletterqueue.topic.name=" + topic)
			q.put(1)
			a := q.consumer("a")
			a.expect("0-0/1")
			a.acknowledge(0, 0, reject)
			q.awaitOffsets(1, 0)
			if n := q.Count(topic); n != 0 {
				t.Errorf("%s has %d records", topic, n)
			}
			health, _, _ := harness.Run(t, "cluster", "health", "-b", q.Bootstrap()[0])
			if !strings.Contains(health, fmt.Sprintf("cannot write the dead letters of share group %q", q.name)) {
				t.Errorf("health says:\n%s", health)
			}
		})
	}
}
