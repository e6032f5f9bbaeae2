package restore

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
)

// Finisher returns a Config.Finish that sends its request to the active controller.
func Finisher(controller peer.Controller, image func() *metadata.Image) func(context.Context, *metadata.Topic) error {
	return func(ctx context.Context, topic *metadata.Topic) error {
		origin := image().Origin(topic.Name)
		origin.State, origin.SinceMs = metadata.RestoreDone, time.Now().UnixMilli()
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic.Name}}
		wire.Origin.Set(&req.Resources[0].UnknownTags, []byte(origin.String()))
		resp, err := controller.Do(ctx, req)
		if err != nil {
			return err
		}
		for _, result := range resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
			err = peer.ErrorOf(result.ErrorCode, result.ErrorMessage)
		}
		return err
	}
}
