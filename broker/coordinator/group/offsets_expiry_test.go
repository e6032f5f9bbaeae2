package group

import (
	"testing"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
)

func TestOffsetsExpireOnlyByTheConfirmedTime(t *testing.T) {
	s := newScript()
	confirmed, ahead := s.now, s.now.Add(2*s.cfg.Retention)
	s.m.SetExpiryClock(func() time.Time { return confirmed })
	offsets := []NewOffset{{TopicIDPartition: TopicIDPartition{Topic: "t"}, Offset: 60}}
	s.follow(s.m.Handle(s.now, coordinator.NoToken, Commit{Group: "g", Generation: -1, RetentionMs: -1, Offsets: offsets}))
	if out := s.m.Handle(ahead, coordinator.NoToken, retentionCheck{}); len(out.Records) > 0 {
		t.Fatalf("a clock that is ahead has removed %d records", len(out.Records))
	}
	confirmed = ahead
	if out := s.m.Handle(ahead, coordinator.NoToken, retentionCheck{}); len(out.Records) == 0 {
		t.Fatal("the offset does not expire once the time is confirmed")
	}
}
