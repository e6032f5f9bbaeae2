package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// createTopics forwards the request. It responds once this broker serves the topics, or at the
// client's timeout, because the client may produce at once. Kafka responds earlier, and its clients
// then have to retry.
func (a *Admin) createTopics(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.CreateTopicsRequest)
	names := make([]string, len(body.Topics))
	for i := range body.Topics {
		names[i] = body.Topics[i].Topic
	}
	timeout := saturate.Millis(body.TimeoutMillis)
	expected := a.expect(true, body.ValidateOnly, names)
	return closing(expected, a.forward(req, timeout, func(ctx context.Context, resp kmsg.Response) {
		if expected == nil {
			return
		}
		var created []string
		for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
			// A client that creates a topic unless it exists goes on to use it in both cases.
			if code := protocol.Error(t.ErrorCode); code == protocol.None || code == protocol.ErrTopicAlreadyExists {
				created = append(created, t.Topic)
			}
		}
		a.await(ctx, expected, created)
	}))
}

// deleteTopics forwards the request. It responds once this broker has removed the topics, or at the
// client's timeout.
func (a *Admin) deleteTopics(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DeleteTopicsRequest)
	type topic struct {
		name *string
		id   [16]byte
	}
	var requested []topic // by name up to v5, and by name or ID from v6 on
	for i := range body.TopicNames {
		requested = append(requested, topic{name: &body.TopicNames[i]})
	}
	for _, t := range body.Topics {
		requested = append(requested, topic{name: t.Topic, id: t.TopicID})
	}
	img := a.Image()
	var names []string
	for _, t := range requested {
		if t.name != nil {
			names = append(names, *t.name)
		} else if known, ok := img.TopicByID(t.id); ok {
			names = append(names, known.Name)
		}
	}
	timeout := saturate.Millis(body.TimeoutMillis)
	expected := a.expect(false, false, names)
	return closing(expected, a.forward(req, timeout, func(ctx context.Context, resp kmsg.Response) {
		if expected == nil {
			return
		}
		var deleted []string
		for _, t := range resp.(*kmsg.DeleteTopicsResponse).Topics {
			if t.ErrorCode == 0 && t.Topic != nil {
				deleted = append(deleted, *t.Topic)
			}
		}
		a.await(ctx, expected, deleted)
	}))
}

// expect begins to watch for topics. Call it before forwarding the request, so that no change is
// missed.
func (a *Admin) expect(appear, validateOnly bool, names []string) Expectation {
	if a.ExpectTopics == nil || validateOnly || len(names) == 0 {
		return nil
	}
	return a.ExpectTopics(appear, names)
}

// await waits for the expected topics. A timeout does not fail the request, because the controller
// has committed the change.
func (a *Admin) await(ctx context.Context, expected Expectation, names []string) {
	if err := expected.Wait(ctx, names); err != nil {
		failure.Warn(ctx, a.Log).Err(err).Strs("topics", names).Msg("the topic change is committed, but this broker did not apply it within the request timeout")
	}
}

// closing closes an expectation once the response is ready.
func closing(expected Expectation, answer server.Answer) server.Answer {
	if expected == nil {
		return answer
	}
	wait := answer.Wait
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		defer expected.Close()
		return wait(ctx)
	}}
}
