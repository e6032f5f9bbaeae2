package broker

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

type replicasFunc func(*metadata.Delta, *metadata.Image)

func (f replicasFunc) Apply(delta *metadata.Delta, img *metadata.Image) { f(delta, img) }

// Metadata keeps arriving while the replicas hang. Afterwards they receive the merged changes.
func TestHangingReplicasDoNotBlockThePublisher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			release = make(chan struct{})
			topics  = map[protocol.UUID]string{}
			configs []string
			last    = metadata.Empty()
		)
		applied := newApplied(replicasFunc(func(delta *metadata.Delta, img *metadata.Image) {
			if last.Offset() >= 0 {
				<-release
			}
			if delta.Base().Offset() != last.Offset() {
				t.Errorf("a delta from offset %d follows the image at %d", delta.Base().Offset(), last.Offset())
			}
			for topic := range delta.ChangedTopics() {
				if topics[topic.ID] = topic.Name; topic.New == nil {
					delete(topics, topic.ID)
				}
			}
			for res := range delta.ChangedConfigs() {
				configs = append(configs, res.Name)
			}
			last = img
		}), nil)
		a := newApplier(applied)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go a.run(ctx)
		img := metadata.Empty()
		publish := func(rec record.Record) {
			delta := imagetest.Delta(t, img, rec)
			img = delta.Apply(img.Offset()+1, 1, 0)
			a.Publish(delta, img)
			synctest.Wait()
		}
		publish(&record.Topic{Name: "replaced", TopicID: protocol.UUID{1}})
		deletion := applied.ExpectTopics(false, []string{"replaced"})
		publish(&record.NoOp{})
		publish(&record.RemoveTopic{TopicID: protocol.UUID{1}})
		publish(&record.Topic{Name: "replaced", TopicID: protocol.UUID{2}})
		publish(&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "replaced", Name: "retention.ms", Value: new("1")})
		const more = 3 * maxQueuedImages
		for i := range more {
			publish(&record.Topic{Name: fmt.Sprint(i), TopicID: protocol.UUID{3, byte(i), byte(i >> 8)}})
		}
		if len(a.queue) > maxQueuedImages {
			t.Errorf("%d images wait", len(a.queue))
		}
		close(release)
		synctest.Wait()
		if applied.Image() != img || len(topics) != 1+more || topics[protocol.UUID{2}] != "replaced" || !slices.Equal(configs, []string{"replaced"}) {
			t.Errorf("at offset %d of %d the replicas know %d topics and the configs of %v", applied.Image().Offset(), img.Offset(), len(topics), configs)
		}
		cancel()
		if err := deletion.Wait(ctx, []string{"replaced"}); err != nil {
			t.Error("the deletion of a topic that was created again went unnoticed")
		}
	})
}
