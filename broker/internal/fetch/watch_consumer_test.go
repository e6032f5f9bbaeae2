package fetch

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// consumerSession reads partition 0 of the topics a and b. It is its own server.Permissions.
type consumerSession struct {
	followerSession
	denied string
}

func (s *consumerSession) Allows(_ kmsg.ACLOperation, _ kmsg.ACLResourceType, name string) bool {
	return name != s.denied
}

func (s *consumerSession) Authorize(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return s.Allows(op, kind, name)
}

func newConsumerSession(t *testing.T) *consumerSession {
	w := newDataWorld(t)
	w.Topic("a", 1, 1, 1)
	w.Topic("b", 1, 1, 1, 2)
	req := datatest.FetchRequest(18, "a", 0)
	req.SessionEpoch, req.Topics = 0, append(req.Topics, datatest.FetchRequest(18, "b", 0).Topics...)
	return &consumerSession{followerSession: followerSession{w, w.call(req).SessionID, 1}}
}

// poll sends an incremental fetch, with a new offset for topic a unless that is 0.
func (s *consumerSession) poll(offset int64) (text string) {
	body := datatest.FetchRequest(18, "a", offset)
	if body.SessionID, body.SessionEpoch, body.MaxWaitMillis = s.id, s.epoch, 500; offset == 0 {
		body.Topics = nil
	}
	s.epoch++
	req, ctx, begin := s.w.Request(body), s.w.T.Context(), time.Now()
	req.Permissions = s
	decoded, err := datatest.DecodeResponse(body, datatest.Complete(ctx, s.w.fetch.Handle(ctx, req)))
	if err != nil {
		return err.Error()
	}
	resp := decoded.(*kmsg.FetchResponse)
	if resp.ErrorCode != 0 {
		text = protocol.Error(resp.ErrorCode).Error() + " "
	}
	for _, t := range resp.Topics {
		text += fmt.Sprintf("%c %s hw:%d ", t.TopicID[0], protocol.Error(t.Partitions[0].ErrorCode), t.Partitions[0].HighWatermark)
	}
	return fmt.Sprint(text, "after ", time.Since(begin))
}

func TestConsumerSkipsIdlePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newConsumerSession(t)
		s.want(2, s.poll(0), "after 500ms")
		s.w.Append("b", 1) // it is not committed
		time.AfterFunc(100*time.Millisecond, func() { s.w.Append("a", 1) })
		s.want(1, s.poll(0), "a NONE hw:1 after 100ms")
		s.want(1, s.poll(0), "a NONE hw:1 after 0s")
		s.want(2, s.poll(1), "after 500ms")
		s.w.Append("a", 1)
		s.want(1, s.poll(0), "a NONE hw:2 after 0s")
		s.want(2, s.poll(2), "after 500ms")

		s.denied = "b"
		s.w.Apply(&record.AccessControlEntry{})
		s.want(1, s.poll(0), "b TOPIC_AUTHORIZATION_FAILED hw:-1 after 0s")
		s.denied = ""
		s.want(2, s.poll(0), "b NONE hw:0 after 500ms")
		time.AfterFunc(100*time.Millisecond, func() { s.w.Apply(&record.RemoveTopic{TopicID: datatest.TopicID("b", 1)}) })
		s.want(1, s.poll(0), "b UNKNOWN_TOPIC_OR_PARTITION hw:-1 after 100ms")
	})
}

// laggingImages keeps returning one image.
type laggingImages struct {
	Images
	image *metadata.Image
}

func (l laggingImages) Image() *metadata.Image { return l.image }

func TestParkedFetchReportsADeletionBeforeTheImageDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newConsumerSession(t)
		s.w.fetch.images = laggingImages{s.w.fetch.images, s.w.fetch.images.Image()}
		time.AfterFunc(100*time.Millisecond, func() { s.w.Apply(&record.RemoveTopic{TopicID: datatest.TopicID("b", 1)}) })
		s.want(1, s.poll(0), "b UNKNOWN_TOPIC_OR_PARTITION hw:-1 after 100ms")
	})
}

func TestParkedFetchEndsWithItsWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, replaced := newConsumerSession(t), make(chan string, 1)
		go func() { replaced <- s.poll(0) }()
		synctest.Wait()
		time.AfterFunc(100*time.Millisecond, func() { s.w.Append("a", 1) })
		s.want(1, s.poll(0), "a NONE hw:1 after 100ms")
		s.want(1, <-replaced, "INVALID_FETCH_SESSION_EPOCH after 0s")

		time.AfterFunc(100*time.Millisecond, func() { s.w.fetch.sessions.remove(s.id) })
		if got := s.poll(1); got != "after 100ms" {
			t.Errorf("the fetch of an evicted session: %s", got)
		}
	})
}

// A session belongs to no principal, so a later request can have fewer permissions at the same
// metadata offset.
func TestParkedFetchAuthorizesWokenPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newConsumerSession(t)
		s.want(2, s.poll(0), "after 500ms")
		s.denied = "a"
		time.AfterFunc(100*time.Millisecond, func() { s.w.Append("a", 1) })
		s.want(1, s.poll(0), "a TOPIC_AUTHORIZATION_FAILED hw:-1 after 100ms")
	})
}
