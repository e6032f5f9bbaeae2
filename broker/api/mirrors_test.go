package api

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestOffsetsAreCopiedOnlyUntilATopicCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, end := newGroupWorld(t)
		defer end()
		w.Topic("a", 1, 1)
		w.coordinate(1)
		synctest.Wait()
		for i, step := range []struct {
			state mirrorstate.State
			want  int64
		}{{"", -1}, {mirrorstate.Mirroring, 1}, {mirrorstate.Paused, 2}, {mirrorstate.Closing, 2}, {mirrorstate.Promoted, 2}} {
			if step.state != "" {
				value := string(mirrorstate.Encode(mirrorstate.Topic{Mirror: "old", State: step.state}))
				w.Apply(&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "a", Name: mirrorstate.TopicKey, Value: &value})
			}
			req := commitRequest(8, "a", 0)
			req.Topics[0].Partitions[0].Offset = int64(i)
			wire.Mirror.Set(&req.UnknownTags, nil)
			code := codes(w.do(req).(*kmsg.OffsetCommitResponse))[0]
			fetch := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "a", Partitions: []int32{0}}}}
			if got := w.do(fetch).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset; code != protocol.None || got != step.want {
				t.Errorf("in the state %q: %v and offset %d, want %d", step.state, code, got, step.want)
			}
		}
	})
}

func TestNamesOfAMirrorAreNotAutoCreated(t *testing.T) {
	value := string(mirrorstate.Encode(mirrorstate.Definition{Name: "old", Topics: "orders"}))
	delta := imagetest.Delta(t, parseImage(t, "broker 1 PLAINTEXT=one:9092"),
		&record.FeatureLevel{Name: mirrorstate.Feature, Level: 1},
		&record.Config{ResourceType: mirrorstate.ResourceType, ResourceName: "old", Name: mirrorstate.DefinitionKey, Value: &value},
	)
	auto := NewAutoCreate(1, 1, time.Second, nil, zerolog.Nop())
	a := &Admin{Image: imageFunc(delta.Apply(100, 0, 0)), AutoCreate: auto, Log: zerolog.Nop()}
	call(t.Context(), a.metadata, &kmsg.MetadataRequest{
		Version: 9, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}, {Topic: new("other")}},
	})
	if got := slices.Collect(maps.Keys(auto.known)); !slices.Equal(got, []string{"other"}) {
		t.Errorf("the topics %q are created", got)
	}
}
