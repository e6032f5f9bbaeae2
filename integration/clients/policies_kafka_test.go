//go:build integration

package clients

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// klammRules equal those of testdata/policies/Rules.java.
var klammRules = []string{
	"klamm.policy.min.replication.factor=2",
	"klamm.policy.max.partitions=4",
	"klamm.policy.topic.names=[a-z-]+",
	"klamm.policy.config.limits=retention.ms=1h..30d,compression.type=lz4|zstd,cleanup.policy=delete",
	"klamm.policy.exempt.topics=tmp-.*",
}

// policyCase is a request, and the codes of its topics or resources by name.
type policyCase struct {
	what    string
	request kmsg.Request
	want    map[string]protocol.Error
	// byAlice sends it as a user who may create and alter only the topics that begin with "alice".
	byAlice bool
	// onKafka is set if Kafka differs. Such a request is only validated, so that the clusters stay equal.
	onKafka map[string]protocol.Error
}

func policyCases() []policyCase {
	type codes = map[string]protocol.Error
	type resource = kmsg.IncrementalAlterConfigsRequestResource
	const ok, violation, invalid = protocol.None, protocol.ErrPolicyViolation, protocol.ErrInvalidConfig
	const lz4, day = "compression.type=lz4", "retention.ms=86400000"
	create, topic := requests.CreateTopics, requests.Topic
	of := func(name string, changes ...string) resource {
		return requests.Changes(kmsg.ConfigResourceTypeTopic, name, changes...)
	}
	alter := requests.AlterConfigs
	replace := func(resources ...resource) *kmsg.AlterConfigsRequest {
		req := new(kmsg.AlterConfigsRequest)
		for _, r := range resources {
			whole := kmsg.AlterConfigsRequestResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
			for _, c := range r.Configs {
				whole.Configs = append(whole.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: c.Name, Value: c.Value})
			}
			req.Resources = append(req.Resources, whole)
		}
		return req
	}
	cases := []policyCase{
		{
			what: "valid topics",
			request: create(topic("a", 4, 2, lz4), topic("b", 1, 2, lz4), topic("c", -1, 2, lz4), topic("d", 1, 2, lz4), topic("inherits", 1, 2, lz4),
				requests.TopicOn("placed", [][]int32{{1, 2}}, lz4), topic("tmp-X", 5, 1)),
			want: codes{"a": ok, "b": ok, "c": ok, "d": ok, "inherits": ok, "placed": ok, "tmp-X": ok},
		},
		{
			what: "each rule, between valid topics",
			request: create(topic("first", 1, 2, lz4), topic("few", 1, 1, lz4), topic("default-replicas", 1, -1, lz4), topic("many", 5, 2, lz4),
				topic("Upper", 1, 2, lz4), topic("short", 1, 2, lz4, "retention.ms=3599999"), topic("forever", 1, 2, lz4, "retention.ms=-1"),
				topic("default-codec", 1, 2), topic("compacted", 1, 2, lz4, "cleanup.policy=delete,compact"),
				requests.TopicOn("placed-few", [][]int32{{1}}, lz4), requests.TopicOn("placed-many", slices.Repeat([][]int32{{1, 2}}, 5), lz4),
				topic("last", 1, 2, lz4, "retention.ms=3600000")),
			want: codes{
				"first": ok, "few": violation, "default-replicas": violation, "many": violation, "Upper": violation, "short": violation, "forever": violation,
				"default-codec": violation, "compacted": violation, "placed-few": violation, "placed-many": violation, "last": ok,
			},
		},
		{
			what: "invalid topics that also break a rule",
			request: create(topic("a", 5, 1), topic("no spaces", 1, 1), topic("twice", 1, 1), topic("twice", 1, 1), topic("unknown-config", 1, 1, "x=1"),
				topic("bad-value", 1, 1, "retention.ms=soon"), topic("empty", 0, 1), topic("no-replicas", 5, 0), topic("too-few-brokers", 5, 3),
				requests.TopicOn("unknown-broker", [][]int32{{7}}), requests.TopicOn("uneven", [][]int32{{1}, {1, 2}})),
			want: codes{
				"a": protocol.ErrTopicAlreadyExists, "no spaces": protocol.ErrInvalidTopicException, "twice": protocol.ErrInvalidRequest,
				"unknown-config": invalid, "bad-value": invalid, "empty": protocol.ErrInvalidPartitions,
				"no-replicas": protocol.ErrInvalidReplicationFactor, "too-few-brokers": protocol.ErrInvalidReplicationFactor,
				"unknown-broker": protocol.ErrInvalidReplicaAssignment, "uneven": protocol.ErrInvalidReplicaAssignment,
			},
		},
		{
			what: "creations without permission", byAlice: true,
			request: create(topic("denied", 1, 1), topic("alice-few", 1, 1, lz4), topic("alice-a", 1, 2, lz4), topic("alice-b", 1, 2, lz4)),
			want:    codes{"denied": protocol.ErrTopicAuthorizationFailed, "alice-few": violation, "alice-a": ok, "alice-b": ok},
		},
	}
	for i, api := range []func(...resource) kmsg.Request{
		func(r ...resource) kmsg.Request { return alter(r...) },
		func(r ...resource) kmsg.Request { return replace(r...) },
	} {
		valid := fmt.Sprint("retention.ms=", 7_200_000+i)
		defaults := func(change string) kmsg.Request {
			return api(requests.Changes(kmsg.ConfigResourceTypeBroker, "", "min.insync.replicas=1", change))
		}
		cases = append(cases, policyCase{
			what: "valid and refused changes",
			request: api(of("a", lz4, valid), of("b", lz4, "retention.ms=1000"), of("c", "compression.type=gzip", day), of("d", lz4, "cleanup.policy=compact"),
				of("tmp-X", "retention.ms=1000")),
			want: codes{"a": ok, "b": violation, "c": violation, "d": violation, "tmp-X": ok},
		}, policyCase{
			what:    "invalid changes that also break a rule",
			request: api(of("a", "retention.ms=1000", "x=1"), of("b", "compression.type=none"), of("absent", "retention.ms=1000")),
			want:    codes{"a": invalid, "b": invalid, "absent": protocol.ErrUnknownTopicOrPartition},
		}, policyCase{
			what: "changes without permission", byAlice: true,
			request: api(of("a", "retention.ms=1000"), of("alice-a", lz4, "retention.ms=1000"), of("alice-b", lz4, valid)),
			want:    codes{"a": protocol.ErrTopicAuthorizationFailed, "alice-a": violation, "alice-b": ok},
		},
			policyCase{what: "a valid default", request: defaults("log." + valid), want: codes{"": ok}},
			policyCase{what: "a refused default", request: defaults("log.retention.ms=1000"), want: codes{"": violation}},
			policyCase{what: "a default without permission", byAlice: true, request: defaults("log.retention.ms=1000"), want: codes{"": protocol.ErrClusterAuthorizationFailed}},
		)
	}
	return append(cases, policyCase{
		what:    "deletions and lists",
		request: alter(of("a", "retention.ms"), of("b", "compression.type"), of("c", "cleanup.policy+=compact"), of("d", "cleanup.policy-=delete"), of("first", "cleanup.policy+=delete")),
		want:    codes{"a": ok, "b": violation, "c": violation, "d": violation, "first": ok},
	}, policyCase{
		// Kafka never responds if the older API does this.
		what:    "a resource that is named twice",
		request: alter(of("c", "retention.ms=1000"), of("c", "retention.ms=1000")), want: codes{"c": protocol.ErrInvalidRequest},
	}, policyCase{
		what:    "an omitted config, which Kafka does not show to the plugin",
		request: replace(of("a", day)), want: codes{"a": violation}, onKafka: codes{"a": ok},
	}, policyCase{
		what:    "added partitions, for which Kafka has no plugin",
		request: &kmsg.CreatePartitionsRequest{TimeoutMillis: requests.TimeoutMs, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "a", Count: 5}}},
		want:    codes{"a": violation}, onKafka: codes{"a": ok},
	})
}

// policyCodes sends a request to broker 1.
func policyCodes(w *harness.World, req kmsg.Request, validateOnly bool) map[string]protocol.Error {
	w.T.Helper()
	codes := make(map[string]protocol.Error)
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		req.ValidateOnly = validateOnly
		for _, t := range harness.AskAt[*kmsg.CreateTopicsResponse](w, 1, req).Topics {
			codes[t.Topic] = protocol.Error(t.ErrorCode)
		}
	case *kmsg.CreatePartitionsRequest:
		req.ValidateOnly = validateOnly
		for _, t := range harness.AskAt[*kmsg.CreatePartitionsResponse](w, 1, req).Topics {
			codes[t.Topic] = protocol.Error(t.ErrorCode)
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		req.ValidateOnly = validateOnly
		for _, r := range harness.AskAt[*kmsg.IncrementalAlterConfigsResponse](w, 1, req).Resources {
			codes[r.ResourceName] = protocol.Error(r.ErrorCode)
		}
	case *kmsg.AlterConfigsRequest:
		req.ValidateOnly = validateOnly
		for _, r := range harness.AskAt[*kmsg.AlterConfigsResponse](w, 1, req).Resources {
			codes[r.ResourceName] = protocol.Error(r.ErrorCode)
		}
	}
	return codes
}

// topicsWithConfigs prints each topic with its own configs, as broker 1 knows them.
func topicsWithConfigs(w *harness.World) string {
	w.T.Helper()
	var lines []string
	for _, t := range harness.AskAt[*kmsg.MetadataResponse](w, 1, kmsg.NewPtrMetadataRequest()).Topics {
		var own []string
		for _, c := range harness.AskAt[*kmsg.DescribeConfigsResponse](w, 1, requests.DescribeConfigs(kmsg.ConfigResourceTypeTopic, *t.Topic)).Resources[0].Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				own = append(own, c.Name+"="+*c.Value)
			}
		}
		slices.Sort(own)
		lines = append(lines, strings.Join(append([]string{*t.Topic}, own...), " "))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// addPolicyPlugin gives formatted Kafka nodes the class Rules, which their storage tool would not find.
func addPolicyPlugin(t *testing.T, nodes []*harness.Node) {
	t.Helper()
	classes, jars := t.TempDir(), strings.TrimSpace(check.Output(t, "", harness.KafkaTools(t), "classpath"))
	check.Output(t, "", harness.Need(t, "javac", "apt-get install default-jdk-headless"), "-proc:none", "-cp", jars, "-d", classes, "testdata/policies/Rules.java")
	for _, n := range nodes {
		n.Configure("create.topic.policy.class.name=Rules", "alter.config.policy.class.name=Rules")
		n.Wrap("env", "_JAVA_OPTIONS=-Djava.class.path="+jars+":"+classes) // it overrides the command line
	}
}

// startWithRules returns the clients of a super user and of alice.
func startWithRules(t *testing.T, kind harness.Kind) (admin, alice *harness.World) {
	t.Helper()
	s := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	c := harness.ConfiguredCluster(t, kind, 2, s.Settings(harness.Authorizer...)...)
	for _, n := range c.Nodes {
		if n.Format(); kind == harness.Klamm {
			n.Configure(klammRules...)
		}
	}
	if kind == harness.Kafka {
		addPolicyPlugin(t, c.Nodes)
	}
	c.Restart()
	admin, alice = harness.NewWorld(t, c, s.Options("admin")...), harness.NewWorld(t, c, s.Options("alice")...)
	admin.Await("both brokers", func() bool {
		return len(harness.Ask[*kmsg.MetadataResponse](admin, kmsg.NewPtrMetadataRequest()).Brokers) == 2
	})
	acl := requests.Allow(kmsg.ACLResourceTypeTopic, "alice", "User:alice", kmsg.ACLOperationAll)
	acl.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	harness.Ask[*kmsg.CreateACLsResponse](admin, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{acl}})
	admin.Await("alice's permission", func() bool {
		return policyCodes(alice, requests.CreateTopics(requests.Topic("alice", 1, 2, "compression.type=lz4")), true)["alice"] == protocol.None
	})
	return admin, alice
}

func TestPoliciesRefuseWhatKafkasPluginsRefuse(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "its own users")
	const want = `a compression.type=lz4
alice-a compression.type=lz4
alice-b compression.type=lz4 retention.ms=7200001
b compression.type=lz4
c compression.type=lz4
d compression.type=lz4
first cleanup.policy=delete compression.type=lz4
inherits compression.type=lz4
last compression.type=lz4 retention.ms=3600000
placed compression.type=lz4
tmp-X retention.ms=1000`
	for _, kind := range []harness.Kind{harness.Kafka, harness.Klamm} {
		t.Run(string(kind), func(t *testing.T) {
			admin, alice := startWithRules(t, kind)
			for _, c := range policyCases() {
				user, want, modes := admin, c.want, []bool{true, false}
				if c.byAlice {
					user = alice
				}
				if c.onKafka != nil {
					if modes = modes[:1]; kind == harness.Kafka {
						want = c.onKafka
					}
				}
				for _, validateOnly := range modes {
					if got := policyCodes(user, c.request, validateOnly); !maps.Equal(got, want) {
						t.Errorf("%s, %s, validate_only=%v:\ngot  %v\nwant %v", kmsg.NameForKey(c.request.Key()), c.what, validateOnly, got, want)
					}
				}
			}
			var got string
			if !check.Poll(t, admin.Patience, admin.Pause, func() bool { got = topicsWithConfigs(admin); return got == want || t.Failed() }) {
				t.Errorf("the topics are:\n%s\nwant:\n%s", got, want)
			}
		})
	}
}
