package decide

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

var allPolicies = policy.Settings{
	config.PolicyMinReplicasKey:   "3",
	config.PolicyMaxPartitionsKey: "100",
	config.PolicyNamesKey:         `[a-z]+\.[a-z0-9-]+`,
	config.PolicyLimitsKey:        "retention.ms=1h..30d,segment.ms=1h..,min.insync.replicas=1..,unclean.leader.election.enable=false",
	config.PolicyExemptKey:        "tmp-.*",
	config.PolicyProtectedKey:     `orders|ledger\..*`,
}

// clusterWith returns three brokers with some policies.
func clusterWith(settings policy.Settings) *cluster {
	c := tieredCluster()
	for id := range int32(3) {
		c.start(id + 1)
	}
	for key, value := range settings {
		c.apply([]record.Record{&record.Config{ResourceType: metadata.ResourceBroker, Name: key, Value: &value}})
	}
	ids := 0
	c.env.NewID = func() protocol.UUID {
		ids++
		return protocol.UUID{'T', byte(ids >> 24), byte(ids >> 16), byte(ids >> 8), byte(ids)}
	}
	return c
}

// creations requests 10,000 topics with one config each.
func creations(prefix string) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	for i := range maxPartitionsPerRequest {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: fmt.Sprintf("%s-%d", prefix, i), NumPartitions: 1, ReplicationFactor: 3,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.ms", Value: new("86400000")}},
		})
	}
	return req
}

// afterCreation decides a request, and replays its records.
func (c *cluster) afterCreation(b *testing.B, req *kmsg.CreateTopicsRequest) *metadata.Image {
	records, resp := CreateTopics(c.img, req, c.env)
	if first := resp.Topics[0]; first.ErrorCode != 0 {
		b.Fatal(outcome(first.ErrorCode, first.ErrorMessage))
	}
	return imagetest.After(b, c.img, records...)
}

// With all policies, the creation should take at most 5 % longer.
func BenchmarkCreateTenThousandTopics(b *testing.B) {
	for _, settings := range []policy.Settings{nil, allPolicies} {
		b.Run(fmt.Sprint("policies=", len(settings)), func(b *testing.B) {
			c, req := clusterWith(settings), creations("shop.events")
			for b.Loop() {
				c.afterCreation(b, req)
			}
		})
	}
}

// A default should be judged for 100,000 topics within 100 ms. Only a harmful one reads the topics.
func BenchmarkJudgeADefault(b *testing.B) {
	c := clusterWith(allPolicies)
	for i := range 10 {
		c.img = c.afterCreation(b, creations(fmt.Sprint("shop.events", i)))
	}
	for _, test := range []struct {
		name, setting string
		want          protocol.Error
	}{
		{"higher", "log.retention.ms=700000000", protocol.None},
		{"lower", "log.retention.ms=86400000", protocol.None}, // no topic is protected
		{"overridden", "log.roll.ms=1000", protocol.None},     // no topic inherits it
		{"refused", "log.retention.ms=1000", protocol.ErrPolicyViolation},
	} {
		b.Run(test.name, func(b *testing.B) {
			req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{alteration("default - " + test.setting)}}
			for b.Loop() {
				if _, resp := IncrementalAlterConfigs(c.img, req, c.env); protocol.Error(resp.Resources[0].ErrorCode) != test.want {
					b.Fatal(outcome(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage))
				}
			}
		})
	}
}
