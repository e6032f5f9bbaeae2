package api

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/protocol"
)

// CreateNow creates a topic with configs as the broker's own principal, and waits for the
// controller's response. It succeeds if the topic already exists.
func (a *AutoCreate) CreateNow(ctx context.Context, name string, configs map[string]string) error {
	req := a.request([]string{name})
	for key, value := range configs {
		req.Topics[0].Configs = append(req.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	resp, err := a.forward.Forward(ctx, controllerclient.Wrap(req, controllerclient.Origin{Self: true}))
	if err != nil {
		return err
	}
	created, ok := resp.(*kmsg.CreateTopicsResponse)
	if !ok || len(created.Topics) != 1 {
		return fmt.Errorf("unexpected response %T from the controller", resp)
	}
	if code := protocol.Error(created.Topics[0].ErrorCode); code != protocol.None && code != protocol.ErrTopicAlreadyExists {
		if reason := created.Topics[0].ErrorMessage; reason != nil {
			return protocol.Errorf(code, "%s", *reason)
		}
		return code
	}
	return nil
}
