package restore_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// target is a new cluster of two brokers. The controller's real decisions change its metadata. The
// test says what the leaders and the group coordinators report.
type target struct {
	source *source
	env    decide.Env
	// load is what each leader reports about a partition. By default it is loaded.
	load remotereport.Load
	// groups are those that exist.
	groups []kmsg.ListGroupsResponseGroup
	// intercept, if set, may replace the response to a request.
	intercept func(kmsg.Request) kmsg.Response

	mu sync.Mutex
	state
	// positions lists the writes to groups, as "GROUP TOPIC-PARTITION OFFSET while STATE".
	positions []string
}

// run runs a test in a bubble. The source has no point yet, and the topic orders with two partitions
// and five records.
func run(t *testing.T, test func(t *testing.T, s *source, c *target)) {
	synctest.Test(t, func(t *testing.T) {
		c := &target{source: newSource(t), state: newState(t), load: remotereport.Load{Loaded: true}}
		c.env = decide.Env{Static: config.FromMap(nil), Authorizer: true, NewID: protocol.NewUUID, Rand: rand.New(rand.NewPCG(1, 1))}
		for _, id := range []protocol.NodeID{1, 2} {
			c.apply(&record.RegisterBroker{BrokerID: id, BrokerEpoch: 1, LogDirs: []protocol.UUID{protocol.NewUUID()}, Features: []record.FeatureRange{{Name: feature.Remote, Max: 1}}})
		}
		c.source.createTopic("orders", 2, "segment.ms=7200000")
		c.source.produce("orders", 5)
		test(t, c.source, c)
	})
}

// plan plans a restore from the source's bucket.
func (c *target) plan(o restore.Options) (*restore.Plan, error) {
	o.Bucket = c.source.bucket
	return restore.NewPlan(c.t.Context(), restore.Cluster{Requestor: c, Timeout: 10 * time.Second, Reports: c.reports, Refusal: refusal, Policies: c.policies}, o)
}

func (c *target) policies(context.Context) (policy.Settings, error) {
	return policy.SettingsOf(c.image, c.env.Static), nil
}

// restore plans a restore and runs it.
func (c *target) restore(o restore.Options) (*restore.Plan, error) {
	p, err := c.plan(o)
	if err != nil {
		return nil, err
	}
	return p, p.Run(c.t.Context(), func(restore.Progress) {})
}

func (c *target) mustRestore(o restore.Options) *restore.Plan {
	c.t.Helper()
	p, err := c.restore(o)
	must(c.t, err)
	return p
}

// wantRefusal fails the test unless planning fails with a text, and changes nothing.
func (c *target) wantRefusal(o restore.Options, text string) {
	c.t.Helper()
	before := c.image.Offset()
	_, err := c.plan(o)
	wantError(c.t, err, text)
	if c.image.Offset() != before {
		c.t.Error("planning has changed the metadata")
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}

// wantLine fails the test unless one of the lines contains a text.
func wantLine(t *testing.T, lines []string, text string) {
	t.Helper()
	if !strings.Contains(strings.Join(lines, "\n"), text) {
		t.Errorf("got %q, want a line with %q", lines, text)
	}
}

func refusal(code protocol.Error, message *string) error {
	switch {
	case code == protocol.None:
		return nil
	case message == nil:
		return code
	}
	return fmt.Errorf("%w: %s", code, *message)
}

func (c *target) reports(context.Context) (reports []*remotereport.Report, missing []string, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for b := range c.image.Brokers() {
		report := &remotereport.Report{Broker: int32(b.ID)}
		for t, origin := range c.image.RestoredTopics() {
			r := remotereport.Restore{Topic: t.Name, TopicID: t.ID.String(), Origin: origin.String()}
			for index := range int32(t.NumPartitions()) {
				if p, _ := t.Partition(index); p.Leader == b.ID {
					load := c.load
					load.Partition = index
					r.Partitions = append(r.Partitions, load)
				}
			}
			report.Restores = append(report.Restores, r)
		}
		reports = append(reports, report)
	}
	return reports, nil, nil
}

// Request implements kmsg.Requestor.
func (c *target) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	req.SetVersion(req.MaxVersion())
	if c.intercept != nil {
		if resp := c.intercept(req); resp != nil {
			return resp, nil
		}
	}
	records, resp := c.decide(req)
	if resp == nil {
		return c.serve(req)
	}
	c.apply(records...)
	return resp, nil
}

// decide serves the requests that change the metadata.
func (c *target) decide(req kmsg.Request) ([]record.Record, kmsg.Response) {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		return decide.CreateTopics(c.image, req, c.env)
	case *kmsg.IncrementalAlterConfigsRequest:
		return decide.IncrementalAlterConfigs(c.image, req, c.env)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		return decide.AlterUserScramCredentials(c.image, req)
	case *kmsg.AlterClientQuotasRequest:
		return decide.AlterClientQuotas(c.image, req)
	case *kmsg.CreateACLsRequest:
		return decide.CreateACLs(c.image, req, c.env)
	}
	return nil, nil
}

// serve serves the requests that a broker would.
func (c *target) serve(req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return c.metadata(), nil
	case *kmsg.ListOffsetsRequest:
		return c.listOffsets(req), nil
	case *kmsg.ListGroupsRequest:
		return &kmsg.ListGroupsResponse{Groups: c.groups}, nil
	case *kmsg.OffsetCommitRequest:
		for _, p := range req.Topics[0].Partitions {
			c.notePosition(req.Group, req.Topics[0].Topic, p.Partition, p.Offset)
			if p.LeaderEpoch != -1 {
				c.t.Errorf("group %s gets the leader epoch %d of another history", req.Group, p.LeaderEpoch)
			}
		}
		return req.ResponseKind(), nil
	case *kmsg.AlterShareGroupOffsetsRequest:
		for _, p := range req.Topics[0].Partitions {
			c.notePosition("share:"+req.GroupID, req.Topics[0].Topic, p.Partition, p.StartOffset)
		}
		return req.ResponseKind(), nil
	case *kmsg.DescribeConfigsRequest:
		return c.groupConfigs(req.Resources[0].ResourceName), nil
	case *kmsg.DescribeUserSCRAMCredentialsRequest:
		return c.users(), nil
	case *kmsg.DescribeClientQuotasRequest:
		return c.quotas(), nil
	case *kmsg.DescribeACLsRequest:
		return c.acls(), nil
	}
	return nil, fmt.Errorf("unexpected %T", req)
}

func (c *target) notePosition(group, topic string, partition int32, offset int64) {
	c.positions = append(c.positions, fmt.Sprintf("%s %s-%d %d while %s", group, topic, partition, offset, c.image.Origin(topic).State))
}

func (c *target) metadata() kmsg.Response {
	resp := new(kmsg.MetadataResponse)
	for b := range c.image.Brokers() {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(b.ID)})
	}
	for t := range c.image.Topics() {
		topic := kmsg.MetadataResponseTopic{Topic: &t.Name, TopicID: t.ID}
		for p := range t.Partitions() {
			topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{
				Partition: int32(len(topic.Partitions)), Leader: int32(p.Leader), LeaderEpoch: int32(p.LeaderEpoch), Replicas: make([]int32, len(p.Replicas)),
			})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

func (c *target) listOffsets(req *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := new(kmsg.ListOffsetsResponse)
	for _, t := range req.Topics {
		var p kmsg.ListOffsetsResponseTopicPartition
		if c.image.Origin(t.Topic).State == metadata.RestoreLoading {
			p.ErrorCode = int16(protocol.ErrNotLeaderForPartition)
		}
		resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{Topic: t.Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}})
	}
	return resp
}

func (c *target) groupConfigs(group string) kmsg.Response {
	var r kmsg.DescribeConfigsResponseResource
	for name := range c.image.Configs(metadata.Resource{Type: metadata.ResourceGroup, Name: group}) {
		r.Configs = append(r.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Source: kmsg.ConfigSourceGroupConfig})
	}
	return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{r}}
}

func (c *target) users() kmsg.Response {
	resp := new(kmsg.DescribeUserSCRAMCredentialsResponse)
	for credential := range c.image.ScramCredentials() {
		resp.Results = append(resp.Results, kmsg.DescribeUserSCRAMCredentialsResponseResult{User: credential.Name})
	}
	return resp
}

func (c *target) quotas() kmsg.Response {
	resp := new(kmsg.DescribeClientQuotasResponse)
	for entity, quotas := range c.image.Quotas() {
		var entry kmsg.DescribeClientQuotasResponseEntry
		for _, part := range entity {
			entry.Entity = append(entry.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: part.Type, Name: part.Name})
		}
		for _, q := range quotas {
			entry.Values = append(entry.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: q.Key, Value: q.Value})
		}
		resp.Entries = append(resp.Entries, entry)
	}
	return resp
}

func (c *target) acls() kmsg.Response {
	resp := new(kmsg.DescribeACLsResponse)
	if !c.env.Authorizer {
		resp.ErrorCode = int16(protocol.ErrSecurityDisabled)
	}
	for r := range c.image.ACLs() {
		resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
			ResourceType: kmsg.ACLResourceType(r.ResourceType), ResourceName: r.ResourceName, ResourcePatternType: kmsg.ACLResourcePatternType(r.PatternType),
			ACLs: []kmsg.DescribeACLsResponseResourceACL{{
				Principal: r.Principal, Host: r.Host, Operation: kmsg.ACLOperation(r.Operation), PermissionType: kmsg.ACLPermissionType(r.PermissionType),
			}},
		})
	}
	return resp
}
