package node

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestPatternGetsATopicOnceAnACLAllowsIt(t *testing.T) {
	w := startWorld(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
	app := &application{world: w, name: "t", patience: time.Minute}
	check(t, app.createTopic())
	allow := func(principal string) {
		req := validRequests[kmsg.CreateACLs]("t").(*kmsg.CreateACLsRequest)
		req.Creations[0].Principal = principal
		_, err := app.call(req)
		check(t, err)
	}
	allow("User:other") // which closes the topic to this client
	req := validRequests[kmsg.ConsumerGroupHeartbeat]("g").(*kmsg.ConsumerGroupHeartbeatRequest)
	req.SubscribedTopicNames = nil
	isAssigned := func() bool {
		resp, err := app.callCoordinator(groupCoordinator, "g", req)
		check(t, err)
		heartbeat := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
		req.MemberEpoch = heartbeat.MemberEpoch
		return heartbeat.Assignment != nil && len(heartbeat.Assignment.Topics) > 0
	}
	for range 3 {
		if isAssigned() {
			t.Fatal("the member has a topic that it may not describe")
		}
	}
	allow("User:ANONYMOUS")
	await(t, "the assignment", isAssigned)
}
