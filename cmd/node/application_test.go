package node

import (
	"errors"
	"fmt"
	"net"
	"reflect"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// application uses a topic and all three coordinators. It returns errors instead of failing a test, and remembers
// what the node has acknowledged.
type application struct {
	*world
	// name is that of the topic, and begins those of the groups and of the transactional ID.
	name string
	// topicConfigs are keys and values.
	topicConfigs []kmsg.CreateTopicsRequestTopicConfig
	// patience limits each step, with its retries.
	patience time.Duration
	// sendsOnce turns the retries off.
	sendsOnce bool

	topicID                                protocol.UUID
	end                                    int64 // of the acknowledged records
	hasOffset, hasTransaction, hasShareEnd bool
}

// work creates the topic, and then tries every step. Each error begins with the name of its step.
func (a *application) work() (errs []error) {
	for _, step := range []struct {
		name string
		run  func() error
	}{
		{"create", a.createTopic},
		{"produce", a.produce},
		{"fetch", a.fetch},
		{"commit", a.commit},
		{"classic", a.joinClassicGroup},
		{"consumer", a.joinConsumerGroup},
		{"streams", a.joinStreamsGroup},
		{"share", a.resetShareGroup},
		{"transaction", a.transact},
	} {
		if err := step.run(); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", step.name, err))
		}
		if a.topicID == protocol.ZeroUUID {
			break
		}
	}
	return errs
}

// verify returns an error if the node lacks something that it has acknowledged.
func (a *application) verify() (err error) {
	if a.end > 0 {
		err = a.fetch()
	}
	if a.hasOffset {
		err = errors.Join(err, a.verifyOffset())
	}
	if a.hasTransaction {
		_, txnErr := a.call(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{a.name}})
		err = errors.Join(err, txnErr)
	}
	if a.hasShareEnd {
		err = errors.Join(err, a.verifyShareGroup())
	}
	return err
}

func (a *application) createTopic() error {
	resp, err := a.call(&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: a.name, NumPartitions: -1, ReplicationFactor: -1, Configs: a.topicConfigs},
	}})
	if err == nil {
		a.topicID = resp.(*kmsg.CreateTopicsResponse).Topics[0].TopicID
	}
	return err
}

func (a *application) produce() error {
	resp, err := a.call(&kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1})
	for sequence := int32(0); sequence < 3 && err == nil; sequence++ {
		err = a.write(nil, batch.Producer{ID: resp.(*kmsg.InitProducerIDResponse).ProducerID, BaseSequence: sequence})
	}
	return err
}

func (a *application) write(transactionalID *string, producer batch.Producer) error {
	builder := batch.NewBuilder(batch.Options{Codec: batch.CodecLZ4, Producer: &producer, Transactional: transactionalID != nil})
	builder.Append(batch.Record{Key: fmt.Append(nil, a.end), Value: []byte("value"), Timestamp: time.Now().UnixMilli()})
	records, err := builder.Build()
	if err != nil {
		return err
	}
	resp, err := a.call(&kmsg.ProduceRequest{TransactionID: transactionalID, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{TopicID: a.topicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}},
	}})
	if err == nil {
		a.end = resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset + 1
	}
	return err
}

// fetch reads every acknowledged offset.
func (a *application) fetch() (err error) {
	for offset := int64(0); offset < a.end && err == nil; offset++ {
		err = a.fetchAt(offset)
	}
	return err
}

func (a *application) fetchAt(offset int64) error {
	req := validRequests[kmsg.Fetch](a.name).(*kmsg.FetchRequest)
	req.MinBytes, req.MaxWaitMillis = 1, int32(a.patience.Milliseconds())
	req.Topics[0].TopicID, req.Topics[0].Partitions[0].FetchOffset = a.topicID, offset
	resp, err := a.call(req)
	if err != nil {
		return err
	}
	first := batch.Batch(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
	if len(first) == 0 || first.BaseOffset() != offset {
		return fmt.Errorf("the record at offset %d is missing", offset)
	}
	return nil
}

const committedOffset = 2

func (a *application) commit() error {
	req := validRequests[kmsg.OffsetCommit](a.name).(*kmsg.OffsetCommitRequest)
	req.Topics[0].TopicID, req.Topics[0].Partitions[0].Offset = a.topicID, committedOffset
	_, err := a.callCoordinator(groupCoordinator, a.name, req)
	a.hasOffset = err == nil
	return err
}

func (a *application) verifyOffset() error {
	resp, err := a.call(&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: a.name, MemberEpoch: -1}}})
	if err != nil {
		return err
	}
	if topics := resp.(*kmsg.OffsetFetchResponse).Groups[0].Topics; len(topics) != 1 || topics[0].Partitions[0].Offset != committedOffset {
		return fmt.Errorf("the group has the offsets %v", topics)
	}
	return nil
}

func (a *application) joinClassicGroup() error {
	group := a.name + "-classic"
	resp, err := a.callCoordinator(groupCoordinator, group, validRequests[kmsg.JoinGroup](group))
	if err != nil {
		return err
	}
	joined := resp.(*kmsg.JoinGroupResponse)
	_, err = a.call(&kmsg.SyncGroupRequest{Group: group, Generation: joined.Generation, MemberID: joined.MemberID, ProtocolType: joined.ProtocolType, Protocol: joined.Protocol})
	return err
}

func (a *application) joinConsumerGroup() error {
	group := a.name + "-consumer"
	req := validRequests[kmsg.ConsumerGroupHeartbeat](group).(*kmsg.ConsumerGroupHeartbeatRequest)
	req.SubscribedTopicNames = []string{a.name}
	_, err := a.callCoordinator(groupCoordinator, group, req)
	return err
}

func (a *application) joinStreamsGroup() error {
	group := a.name + "-streams"
	req := validRequests[kmsg.StreamsGroupHeartbeat](group).(*kmsg.StreamsGroupHeartbeatRequest)
	req.Topology.Subtopologies = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{a.name}}}
	_, err := a.callCoordinator(groupCoordinator, group, req)
	return err
}

// resetShareGroup stores a start offset at the share coordinator.
func (a *application) resetShareGroup() error {
	group := a.name + "-share"
	_, err := a.callCoordinator(groupCoordinator, group, &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: a.name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: committedOffset}}},
	}})
	a.hasShareEnd = err == nil
	return err
}

func (a *application) verifyShareGroup() error {
	resp, err := a.call(&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: a.name + "-share"}}})
	if err != nil {
		return err
	}
	if topics := resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics; len(topics) != 1 || topics[0].Partitions[0].StartOffset != committedOffset {
		return fmt.Errorf("the share group has the offsets %v", topics)
	}
	return nil
}

func (a *application) transact() error {
	resp, err := a.callCoordinator(transactionCoordinator, a.name, validRequests[kmsg.InitProducerID](a.name))
	if err != nil {
		return err
	}
	producer := resp.(*kmsg.InitProducerIDResponse)
	if err := a.write(&a.name, batch.Producer{ID: producer.ProducerID, Epoch: producer.ProducerEpoch}); err != nil {
		return err
	}
	_, err = a.call(&kmsg.EndTxnRequest{TransactionalID: a.name, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, Commit: true})
	a.hasTransaction = err == nil
	return err
}

// The types of FindCoordinator.
const groupCoordinator, transactionCoordinator = 0, 1

func (a *application) callCoordinator(kind int8, key string, req kmsg.Request) (kmsg.Response, error) {
	if _, err := a.call(&kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKeys: []string{key}}); err != nil {
		return nil, err
	}
	return a.call(req)
}

// call sends a request in its newest version, and repeats it after an error that a client would retry.
func (a *application) call(req kmsg.Request) (kmsg.Response, error) {
	info, _ := protocol.API(req.Key())
	req.SetVersion(info.Max)
	for deadline := time.Now().Add(a.patience); ; time.Sleep(2 * time.Millisecond) {
		resp, err := a.send(req, deadline)
		if err == nil {
			err = firstError(resp)
		}
		var code *kerr.Error
		if err == nil {
			return resp, nil
		} else if (errors.As(err, &code) && !code.Retriable) || a.sendsOnce || time.Now().After(deadline) {
			return resp, fmt.Errorf("%s: %w", info.Name, err)
		}
	}
}

func (a *application) send(req kmsg.Request, deadline time.Time) (kmsg.Response, error) {
	nc, err := net.Dial("tcp", a.broker)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	if err := nc.SetDeadline(deadline.Add(a.patience)); err != nil {
		return nil, err
	}
	return exchange(nc, req)
}

// firstError returns the first error code of a response, at any depth.
func firstError(resp kmsg.Response) (err error) {
	walk(reflect.ValueOf(resp), "", func(path string, field reflect.Value) bool {
		if strings.HasSuffix(path, ".ErrorCode") {
			err = kerr.ErrorForCode(int16(field.Int()))
		}
		return err == nil
	})
	return err
}
