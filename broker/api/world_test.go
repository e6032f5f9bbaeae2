package api

import (
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
)

// dataWorld has the handlers of the data path.
type dataWorld struct {
	*datatest.World
	produce *Produce
}

func newDataWorld(t testing.TB) *dataWorld {
	w := datatest.New(t)
	return &dataWorld{w, NewProduce(w, w.Manager, w.Log())}
}

func (w *dataWorld) handler(body kmsg.Request) server.Handler {
	switch body.(type) {
	case *kmsg.ProduceRequest:
		return w.produce.Handle
	case *kmsg.FetchRequest:
		return NewFetch(FetchConfig{}, w, w.Manager, w.Log()).Handle
	case *kmsg.DeleteRecordsRequest:
		return NewDeleteRecords(w, w.Manager, zerolog.Nop()).Handle
	case *kmsg.OffsetForLeaderEpochRequest:
		return NewOffsetForLeaderEpoch(w, w.Manager, zerolog.Nop()).Handle
	case *kmsg.DescribeProducersRequest:
		return NewDescribeProducers(w, w.Manager).Handle
	}
	return NewListOffsets(w, w.Manager, w.Log()).Handle
}

func (w *dataWorld) call(body kmsg.Request) kmsg.Response {
	w.T.Helper()
	return w.Call(w.handler(body), body)
}

// produceRequest returns a request for partition 0 of a topic.
func produceRequest(version, acks int16, topic string, records []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = version, acks, 5000
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.TopicID = topic, datatest.TopicID(topic, 1)
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = records
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// fetchBatch sends a fetch, and returns the first batch of the response.
func (w *dataWorld) fetchBatch(req *kmsg.FetchRequest) batch.Batch {
	w.T.Helper()
	b, _, err := batch.Next(w.call(req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
	if err != nil {
		w.T.Fatal(err)
	}
	return b
}
