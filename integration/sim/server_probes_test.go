package sim

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// forbidden begins the values that must not be stored. It is also the client ID of the requests that must not be handled.
const forbidden = "forbidden"

// probe is a request, with a check that only its own response passes.
type probe struct {
	req kmsg.Request
	// check is nil if the request gets no response.
	check func(kmsg.Response) error
}

// noise fills large values. It does not repeat, so bytes in a wrong place change a checksum.
var noise = sync.OnceValue(func() []byte {
	data := make([]byte, 10<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // It never fails.
	return data
})

// frame encodes a request with its size and header.
func (p probe) frame(id int32, clientID string) []byte {
	return sized(p.req.AppendTo(protocol.AppendRequestHeader(nil, p.req.Key(), p.req.GetVersion(), id, clientID)))
}

func sized(frame []byte) []byte {
	return slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame)
}

// anyProbe draws a request of a well-behaved client.
func (v *visitor) anyProbe() probe {
	switch draw := v.rng.IntN(100); {
	case draw < 35:
		return v.produce(v.anyValue(), oneOf[int16](v.rng, -1, -1, 1))
	case draw < 36:
		return v.paddedProduce()
	case draw < 60:
		return v.fetch(v.rng.Int64N(v.committedEnd()+1), oneOf[int32](v.rng, 1, 8<<10, 8<<10, 400<<10))
	case draw < 66:
		return v.longPoll()
	case draw < 69 && v.run.limits.waitingResponseBytes == 0: // That limit closes any connection with a large response.
		if v.rng.IntN(2) == 0 {
			return v.describeConfigs(4)
		}
		return v.unknownTopics(oneOf(v.rng, 30, 400))
	case draw < 85:
		return v.unknownTopics(1 + v.rng.IntN(3))
	case draw < 92:
		return v.listTopics()
	}
	return v.apiVersions()
}

// inVersion gives a request a version from a range.
func (v *visitor) inVersion(req kmsg.Request, least, most int) kmsg.Request {
	req.SetVersion(int16(least + v.rng.IntN(most-least+1)))
	return req
}

// partition returns the partition that the visitor's node has led since its creation.
func (v *visitor) partition() key {
	for p := range v.run.topic.Partitions() {
		if p.Leader == v.node.id {
			return key{v.run.topic.ID, p.ID}
		}
	}
	panic(fmt.Sprintf("node %d leads no partition of %s", v.node.id, bulkTopic))
}

func (v *visitor) committedEnd() int64 { return v.run.w.check.committedEnd(v.partition()) }

// uniqueName returns a text that no other call returns.
func (v *visitor) uniqueName() string {
	v.names++
	return fmt.Sprintf("%s.%d.", v.name, v.names)
}

// anyValue returns a unique value, whose size reaches each class of buffers.
func (v *visitor) anyValue() string {
	size := v.rng.IntN(oneOf(v.rng, 100, 100, 100, 100, 100, 5<<10, 5<<10, 20<<10, 70<<10, 300<<10))
	if size > 5<<10 && v.run.bulkBytes.Add(-int64(size)) < 0 {
		size = 0
	}
	return v.uniqueName() + string(noise()[v.rng.IntN(1<<20):][:size])
}

// checkCode accepts no error, unless the test is restarting a node.
func (v *visitor) checkCode(code int16) error {
	if code != 0 && !v.run.isRestarting.Load() {
		return protocol.Error(code)
	}
	return nil
}

func (v *visitor) produceRequest(value string, acks int16) *kmsg.ProduceRequest {
	b := batch.NewBuilder(batch.Options{})
	b.Append(batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
	records, err := b.Build()
	if err != nil {
		v.run.w.failf("build a batch: %v", err)
	}
	req := produceRequest(bulkTopic, v.partition(), records, acks)
	req.TimeoutMillis = int32(patience.Milliseconds())
	v.inVersion(req, 3, 13)
	return req
}

// produce lets the world's checks compare the value with what replicas and consumers have at the acknowledged offset.
func (v *visitor) produce(value string, acks int16) probe {
	p := probe{req: v.produceRequest(value, acks)}
	if acks == 0 {
		return p
	}
	at := v.partition()
	p.check = func(resp kmsg.Response) error {
		for _, t := range resp.(*kmsg.ProduceResponse).Topics {
			for _, result := range t.Partitions {
				if result.Partition != at.partition {
					continue
				}
				if result.ErrorCode == 0 {
					v.run.w.check.acknowledged(at, bulkTopic, result.BaseOffset, value, acks)
				}
				return v.checkCode(result.ErrorCode)
			}
		}
		return fmt.Errorf("it lacks partition %d", at.partition)
	}
	return p
}

// paddedProduce is a frame of over 1 MiB. Most of it is for an unknown partition, which costs no disk and no replication.
func (v *visitor) paddedProduce() probe {
	p := v.produce(v.uniqueName(), -1)
	padding := kmsg.ProduceRequestTopicPartition{Partition: 99, Records: noise()[:v.largeFrameSize()]}
	topic := &p.req.(*kmsg.ProduceRequest).Topics[0]
	topic.Partitions = slices.Insert(topic.Partitions, 0, padding)
	return p
}

func (v *visitor) largeFrameSize() int {
	return oneOf(v.rng, 1<<20, 1<<20, 3<<19, int(v.run.limits.maxFrame)-8<<10) + v.rng.IntN(4<<10)
}

func (v *visitor) fetch(offset int64, maxBytes int32) probe {
	at, committed := v.partition(), v.committedEnd()
	req := fetchRequest(bulkTopic, at, offset, -1)
	req.MaxBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = maxBytes, maxBytes
	return probe{v.inVersion(req, 4, 17), func(resp kmsg.Response) error {
		topics := resp.(*kmsg.FetchResponse).Topics
		if len(topics) != 1 || len(topics[0].Partitions) != 1 || topics[0].Partitions[0].Partition != at.partition {
			return fmt.Errorf("it has other partitions than %d", at.partition)
		}
		result := topics[0].Partitions[0]
		if result.ErrorCode == 0 && offset < committed && !v.run.isRestarting.Load() {
			if first, _, err := batch.Next(result.RecordBatches); err != nil || first.BaseOffset() != offset {
				return fmt.Errorf("it does not begin with the committed offset %d", offset)
			}
		}
		v.run.w.check.consumed(at, bulkTopic, offset, committed, result)
		return v.checkCode(result.ErrorCode)
	}}
}

// longPoll waits in the connection's reader, or in its writer if the wait exceeds server.BriefWait.
func (v *visitor) longPoll() probe {
	p := v.fetch(v.committedEnd(), 8<<10)
	req := p.req.(*kmsg.FetchRequest)
	req.MinBytes, req.MaxWaitMillis = oneOf[int32](v.rng, 1, 8<<10), oneOf[int32](v.rng, 30, 30, 510)
	return p
}

// unknownTopics asks for metadata whose response repeats the names, and so is as large as the request.
func (v *visitor) unknownTopics(count int) probe {
	req := kmsg.NewPtrMetadataRequest()
	var names []string
	for range count {
		name := v.uniqueName() + strings.Repeat("x", 180)
		names, req.Topics = append(names, name), append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	slices.Sort(names)
	return probe{v.inVersion(req, 1, 12), func(resp kmsg.Response) error {
		if got := topicNames(resp); !slices.Equal(got, names) {
			return fmt.Errorf("it has %d topics, which are not the %d of the request", len(got), len(names))
		}
		return nil
	}}
}

// describeConfigs is a small request for a listing. Each copy of the broker's configs adds about 25 KiB to the response.
func (v *visitor) describeConfigs(copies int) probe {
	resource := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(v.node.id)}
	req := &kmsg.DescribeConfigsRequest{Resources: slices.Repeat([]kmsg.DescribeConfigsRequestResource{resource}, copies), IncludeSynonyms: true}
	return probe{v.inVersion(req, 1, 4), func(resp kmsg.Response) error {
		got := resp.(*kmsg.DescribeConfigsResponse).Resources
		if len(got) != copies || len(got[copies-1].Configs) == 0 {
			return fmt.Errorf("it has %d resources instead of %d, or no configs", len(got), copies)
		}
		return nil
	}}
}

func (v *visitor) listTopics() probe {
	return probe{v.inVersion(kmsg.NewPtrMetadataRequest(), 1, 12), func(resp kmsg.Response) error {
		if got := topicNames(resp); !slices.Contains(got, bulkTopic) {
			return fmt.Errorf("it lists only %q", got)
		}
		return nil
	}}
}

func topicNames(resp kmsg.Response) (names []string) {
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		names = append(names, *t.Topic)
	}
	slices.Sort(names)
	return names
}

func (v *visitor) apiVersions() probe {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "sim", "1"
	return probe{v.inVersion(req, 0, 4), func(resp kmsg.Response) error {
		if r := resp.(*kmsg.ApiVersionsResponse); r.ErrorCode != 0 || len(r.ApiKeys) == 0 {
			return fmt.Errorf("it has error code %d and %d APIs", r.ErrorCode, len(r.ApiKeys))
		}
		return nil
	}}
}
