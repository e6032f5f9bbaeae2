package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// authorizedOperations are the operations that a broker has reported as allowed on a resource (KIP-430).
type authorizedOperations []kmsg.ACLOperation

// denies reports whether an operation is known to be denied. Whoever has received the list may describe the
// resource, so a list without Describe means that the broker does not report the operations.
func (a authorizedOperations) denies(operation kmsg.ACLOperation) bool {
	return slices.Contains(a, kmsg.ACLOperationDescribe) && !slices.Contains(a, operation)
}

// TopicDenials looks up the principal's permissions on some topics. The returned function reports whether the
// principal is known to lack an operation on one of them. Without Describe on a topic, it reports all operations.
// The function is never nil, and reports nothing after an error.
func (c *Client) TopicDenials(ctx context.Context, topics ...string) (denies func(string, kmsg.ACLOperation) bool, _ error) {
	hidden, authorized := make(map[string]bool), make(map[string]authorizedOperations)
	denies = func(topic string, operation kmsg.ACLOperation) bool {
		return hidden[topic] || authorized[topic].denies(operation)
	}
	if len(topics) == 0 {
		return denies, nil
	}
	return denies, c.run(ctx, func(ctx context.Context) error {
		resp, err := requestMetadata(ctx, c.respondingBroker(ctx), &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}, topics...)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			hidden[text(t.Topic)] = protocol.Error(t.ErrorCode) == protocol.ErrTopicAuthorizationFailed
			authorized[text(t.Topic)] = kadm.DecodeACLOperations(t.AuthorizedOperations)
		}
		return nil
	})
}
