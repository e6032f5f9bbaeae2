package lag

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
)

// On a serial connection, the ListOffsets response for the partitions that are out of
// range goes into the buffer that holds the records of the others.
func TestRecordsSurviveTheRequestForStarts(t *testing.T) {
	const topic = "orders"
	records := bytes.Repeat([]byte{0xAB}, 200)
	for _, outOfRange := range []int32{0, 1, 8} {
		t.Run(fmt.Sprint(outOfRange), func(t *testing.T) {
			addr := serveLeader(t, records)
			l := &remoteLeader{link: peer.Link{Broker: 2, Dial: func(ctx context.Context, _ protocol.NodeID) (peer.Conn, error) {
				return client.Dial(ctx, addr, client.Config{Serial: true})
			}}}
			defer l.link.Close()
			var partitions []*partition
			for i := range outOfRange + 1 {
				p := new(partition)
				p.topicID, p.tp = protocol.UUID{1}, protocol.TopicPartition{Topic: topic, Partition: i}
				partitions = append(partitions, p)
			}
			results, err := l.read(t.Context(), partitions, false)
			if err != nil {
				t.Fatal(err)
			}
			if got := results[0].records; !bytes.Equal(got, records) {
				t.Errorf("the records of partition 0 have changed, and begin with %x", got[:min(len(got), 64)])
			}
		})
	}
}

// serveLeader serves records for partition 0, and OFFSET_OUT_OF_RANGE for the other partitions.
func serveLeader(t *testing.T, records []byte) (addr string) {
	var apis []server.API
	apis = []server.API{
		server.Serve(kmsg.ApiVersions, func(context.Context, *server.Request) server.Answer {
			resp := kmsg.NewPtrApiVersionsResponse()
			for _, api := range apis {
				resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: api.Key, MinVersion: api.Min, MaxVersion: api.Max})
			}
			return server.Answer{Response: resp}
		}),
		server.Serve(kmsg.Fetch, func(_ context.Context, req *server.Request) server.Answer {
			in := req.Body.(*kmsg.FetchRequest).Topics[0]
			out := kmsg.FetchResponseTopic{TopicID: in.TopicID}
			for _, wanted := range in.Partitions {
				p := kmsg.NewFetchResponseTopicPartition()
				if p.Partition = wanted.Partition; p.Partition == 0 {
					p.RecordBatches = records
				} else {
					p.ErrorCode = int16(protocol.ErrOffsetOutOfRange)
				}
				out.Partitions = append(out.Partitions, p)
			}
			return server.Answer{Response: &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{out}}}
		}),
		server.Serve(kmsg.ListOffsets, func(_ context.Context, req *server.Request) server.Answer {
			in := req.Body.(*kmsg.ListOffsetsRequest).Topics[0]
			out := kmsg.ListOffsetsResponseTopic{Topic: in.Topic}
			for _, wanted := range in.Partitions {
				out.Partitions = append(out.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: wanted.Partition, Timestamp: -1, Offset: 100})
			}
			return server.Answer{Response: &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{out}}}
		}),
	}
	s, err := server.New(server.Config{Listener: "PLAINTEXT"}, apis, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(t.Context(), ln)
	}()
	t.Cleanup(func() { <-done })
	return ln.Addr().String()
}
