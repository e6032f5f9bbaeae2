package decide

import (
	"testing"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestARecoverySkipsTheProducerIDsThatTheBucketMayKnow(t *testing.T) {
	img := metadata.Empty()
	replay := func(records ...record.Record) {
		img = imagetest.After(t, img, records...)
	}
	replay(&record.FeatureLevel{Name: feature.Remote, Level: 1, StoreID: protocol.UUID{1}},
		&record.RegisterBroker{BrokerID: 1}, &record.ProducerIDs{BrokerID: 1, NextProducerID: 1000})
	records, _ := SkipLeaderEpochs(img, new(protocol.TopicPartition), Env{})
	replay(records...)
	if next := img.NextProducerID(); next != 1000+remote.SkippedProducerIDs {
		t.Errorf("the next producer ID is %d", next)
	}
}
