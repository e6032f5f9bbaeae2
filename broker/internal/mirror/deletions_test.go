package mirror

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// standbyTest is a roundTest that mirrors all topics of a source with two brokers. It also plays a controller that
// creates no topic.
type standbyTest struct {
	*roundTest
	// metadataFault alters the Metadata response of the source's broker at an address.
	metadataFault func(address string, req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) error
	// configsCode is the source's result of DescribeConfigs for each topic, and configsErr fails the whole request.
	configsCode protocol.Error
	configsErr  error
}

func testStandby(t *testing.T, test func(*testing.T, *standbyTest)) {
	testRound(t, func(t *testing.T, r *roundTest) {
		s := &standbyTest{roundTest: r}
		r.definition.Topics, r.syncer.cfg.Controller = ".*", s
		r.syncer.cfg.Open = func(string) (Access, error) {
			return Access{Bootstrap: []string{"source:1"}, Dial: func(_ context.Context, address string, _ bool) (peer.Conn, error) {
				return standbySource{s, address}, nil
			}}, nil
		}
		r.syncer.rest()
		r.setState("in", mirrorstate.Mirroring)
		r.setState("out", mirrorstate.Mirroring)
		test(t, s)
	})
}

type standbySource struct {
	*standbyTest
	address string
}

func (s standbySource) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	response, err := s.roundTest.Request(ctx, req)
	switch resp := response.(type) {
	case *kmsg.MetadataResponse:
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: 1, Host: "second", Port: 1})
		if s.metadataFault != nil {
			err = s.metadataFault(s.address, req.(*kmsg.MetadataRequest), resp)
		}
	case *kmsg.DescribeConfigsResponse:
		for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{ResourceName: r.ResourceName, ErrorCode: int16(s.configsCode)})
		}
		err = s.configsErr
	}
	return response, err
}

func (s *standbyTest) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if create, ok := req.(*kmsg.CreateTopicsRequest); ok {
		resp := &kmsg.CreateTopicsResponse{}
		for _, t := range create.Topics {
			resp.Topics = append(resp.Topics, kmsg.CreateTopicsResponseTopic{Topic: t.Topic, ErrorCode: int16(protocol.ErrPolicyViolation)})
		}
		return resp, nil
	}
	var change struct{ Problems, TopicChanges []json.RawMessage }
	err := json.Unmarshal(wire.Mirror.Value(&req.(*kmsg.IncrementalAlterConfigsRequest).Resources[0].UnknownTags), &change)
	if change.Problems != nil {
		text, _ := json.Marshal(change.Problems)
		s.Apply(&record.Config{ResourceType: mirrorstate.ResourceType, ResourceName: "old", Name: mirrorstate.ProblemsKey, Value: new(string(text))})
		s.syncer.image.Store(s.Image())
	}
	for _, c := range change.TopicChanges {
		for t, state := range mirrorstate.Topics(s.Image()) {
			if strings.Contains(string(c), t.ID.String()) && json.Unmarshal(c, &state) == nil {
				s.setTopic(t.Name, state)
			}
		}
	}
	resp := &kmsg.IncrementalAlterConfigsResponse{Resources: make([]kmsg.IncrementalAlterConfigsResponseResource, 1)}
	wire.Mirror.Set(&resp.Resources[0].UnknownTags, nil)
	return resp, err
}

// settle makes passes until a failure is old enough for health.
func (s *standbyTest) settle(t *testing.T) {
	defer synctest.Wait() // A probe of the source may still read what the test changes next.
	s.pass(t.Context())
	time.Sleep(2 * failureGrace) // on the fake clock, so that a failure lasts long enough to be reported
	s.pass(t.Context())
}

func (s *standbyTest) health() string { return fmt.Sprint(s.syncer.Problems()) }

func (s *standbyTest) knownProblems() string {
	return fmt.Sprint(mirrorstate.KnownProblems(s.Image(), "old"))
}

func (s *standbyTest) hasLag(topic string) bool {
	return slices.ContainsFunc(s.syncer.Stats()[0].Topics, func(lag TopicLag) bool { return lag.Topic == topic })
}

func (s *standbyTest) isFetched(topic string) bool {
	return slices.Contains(topicsOfPartitions(s.syncer.router.runningPartitions()), topic)
}

func mustContain(t *testing.T, what, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("%s lacks %q: %s", what, want, text)
	}
}

func TestDeletedTopicIsNoLagAndNoProblemUntilTheSourceListsItAgain(t *testing.T) {
	testStandby(t, func(t *testing.T, s *standbyTest) {
		s.Apply(&record.Config{ResourceType: int8(metadata.ResourceTopic), ResourceName: "out", Name: mirrorstate.Skipped.Key(0), Value: new("a gap")})
		s.setState("out", mirrorstate.Mirroring)
		delete(s.ends, "out")
		s.settle(t)
		if s.hasLag("out") || s.isFetched("out") || s.health() != "[]" || s.knownProblems() != "[]" {
			t.Errorf("lag: %t, fetched: %t, health: %s, known problems: %s", s.hasLag("out"), s.isFetched("out"), s.health(), s.knownProblems())
		}
		s.ends["out"] = 1
		s.pass(t.Context())
		if !s.hasLag("out") || !s.isFetched("out") {
			t.Errorf("after the topic has returned, lag: %t, fetched: %t", s.hasLag("out"), s.isFetched("out"))
		}
	})
}

func TestTopicThatIsCreatedAgainAfterItsDeletionIsAProblem(t *testing.T) {
	testStandby(t, func(t *testing.T, s *standbyTest) {
		s.setTopic("out", mirrorstate.Topic{Mirror: "old", SourceID: protocol.UUID{1}.String(), State: mirrorstate.Mirroring})
		delete(s.ends, "out")
		s.settle(t)
		s.metadataFault = func(_ string, _ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) error {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: new("out"), TopicID: protocol.UUID{2}})
			return nil
		}
		s.settle(t)
		mustContain(t, "the failover's report", s.knownProblems(), "the topic out and created it again")
		if !s.hasLag("out") || !s.isFetched("out") {
			t.Errorf("lag: %t, fetched: %t", s.hasLag("out"), s.isFetched("out"))
		}
	})
}

func TestUnlistedTopicIsAProblemUnlessTheBrokersConfirmItsDeletion(t *testing.T) {
	for cause, fault := range map[string]func(string, *kmsg.MetadataRequest, *kmsg.MetadataResponse) error{
		"the source denies access": func(_ string, req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) error {
			if req.Topics != nil {
				resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: new("out"), ErrorCode: int16(protocol.ErrTopicAuthorizationFailed)})
			}
			return nil
		},
		"its broker at second:1 lists the topic": func(address string, _ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) error {
			if address == "second:1" {
				resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: new("out")})
			}
			return nil
		},
		"EOF": func(address string, req *kmsg.MetadataRequest, _ *kmsg.MetadataResponse) error {
			if address == "second:1" || len(req.Topics) == 1 {
				return io.EOF
			}
			return nil
		},
	} {
		t.Run(cause, func(t *testing.T) {
			testStandby(t, func(t *testing.T, s *standbyTest) {
				delete(s.ends, "out")
				s.metadataFault = fault
				s.settle(t)
				want := "the topic out, but may still have it: " + cause
				mustContain(t, "health", s.health(), want)
				mustContain(t, "the failover's report", s.knownProblems(), want)
				if !s.hasLag("out") || !s.isFetched("out") || s.commits > 0 {
					t.Errorf("lag: %t, fetched: %t, commits without the output: %d", s.hasLag("out"), s.isFetched("out"), s.commits)
				}
			})
		})
	}
}

func TestClosedIdleConnectionIsNotTakenForASilentBroker(t *testing.T) {
	testStandby(t, func(t *testing.T, s *standbyTest) {
		s.settle(t)
		source := s.syncer.source
		source.confirmDeletions(t.Context(), []string{"out"}) // connects to both brokers
		isClosed := true
		s.metadataFault = func(address string, _ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) error {
			switch {
			case address != "second:1":
				resp.Topics = nil // its metadata is older than the topic
			case isClosed:
				isClosed = false
				return io.EOF
			}
			return nil
		}
		mustContain(t, "the doubts", fmt.Sprint(source.confirmDeletions(t.Context(), []string{"out"})), "second:1 lists the topic")
	})
}

func TestUnreachableBrokerDoesNotDelayADeletion(t *testing.T) {
	testStandby(t, func(t *testing.T, s *standbyTest) {
		delete(s.ends, "out")
		s.metadataFault = func(address string, _ *kmsg.MetadataRequest, _ *kmsg.MetadataResponse) error {
			if address == "second:1" {
				return io.EOF
			}
			return nil
		}
		s.settle(t)
		if s.hasLag("out") || s.health() != "[]" {
			t.Errorf("lag: %t, health: %s", s.hasLag("out"), s.health())
		}
	})
}

func TestTopicsThatCannotBeCreatedAreNamedDespiteOtherProblems(t *testing.T) {
	testStandby(t, func(t *testing.T, s *standbyTest) {
		for i := range mirrorstate.MaxProblems + 5 {
			deleted, taken := fmt.Sprint("deleted", i), fmt.Sprint("conflict", i)
			s.DeletableTopic(taken)
			s.DeletableTopic(deleted)
			s.setState(deleted, mirrorstate.Mirroring)
			s.ends[taken] = 0
		}
		for _, p := range s.syncer.router.runningPartitions() {
			p.fail(io.EOF)
		}
		s.ends["payments"], s.ends["refunds"] = 0, 0
		s.settle(t)
		status := fmt.Sprint(s.syncer.status().report(seesAll))
		for _, want := range []string{"create the topic payments", "create the topic refunds"} {
			mustContain(t, "health", s.health(), want)
			mustContain(t, "the status", status, want)
			mustContain(t, "the failover's report", s.knownProblems(), want)
		}
		mustContain(t, "health", s.health(), "such as conflict0 (and 24 more")
		mustContain(t, "the failover's report", s.knownProblems(), "there were 7 more problem(s)")
	})
}

func TestTopicThatTheSourceFailsToDescribeIsNamed(t *testing.T) {
	testStandby(t, func(t *testing.T, s *standbyTest) {
		s.ends["payments"], s.configsErr = 0, io.EOF
		s.metadataFault = func(_ string, _ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) error {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: new("refunds"), ErrorCode: int16(protocol.ErrLeaderNotAvailable)})
			return nil
		}
		s.settle(t)
		for _, topic := range []string{"payments", "refunds"} {
			mustContain(t, "health", s.health(), topic)
			mustContain(t, "the failover's report", s.knownProblems(), topic)
		}
	})
}

func TestDeletionDuringAPassIsNoFailure(t *testing.T) {
	testStandby(t, func(t *testing.T, s *standbyTest) {
		s.configsCode = protocol.ErrUnknownTopicOrPartition
		s.pass(t.Context())
		if err := s.syncer.status().topicsFailure.Err; err != nil {
			t.Error(err)
		}
	})
}

func TestStatusCountsWhatItLeavesOut(t *testing.T) {
	f := findings{conflicts: make([]string, maxListed+2), groupConflicts: slices.Repeat([]mirrorstate.Problem{{Text: "conflict"}}, maxListed+3)}
	r := f.report(seesAll)
	if last := r.Problems[len(r.Problems)-1]; len(r.Conflicts) != maxListed || !strings.HasPrefix(last, "5 more problem(s)") {
		t.Errorf("got %d name conflicts, and the last problem %q", len(r.Conflicts), last)
	}
}

func TestDeletionDoesNotRestartTheWaitingRound(t *testing.T) {
	for _, deletedHere := range []bool{false, true} {
		testRound(t, func(t *testing.T, r *roundTest) {
			id := r.DeletableTopic("scratch")
			r.setState("scratch", mirrorstate.Paused)
			r.ends["scratch"], r.syncer.round = 0, nil
			r.pass(t.Context())
			waiting := r.syncer.round

			delete(r.ends, "scratch")
			if deletedHere {
				r.Apply(&record.RemoveTopic{TopicID: id})
				r.setState("in", mirrorstate.Paused)
				r.syncer.continueRound(t.Context())
			}
			r.pass(t.Context())
			if waiting == nil || r.syncer.round != waiting || r.commits > 0 {
				t.Errorf("deleted here: %t; the round %+v has become %+v, with %d commits", deletedHere, waiting, r.syncer.round, r.commits)
			}
		})
	}
}
