//go:build integration

package clients

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

type franzProducer struct {
	client *kgo.Client
	kind   producerKind
	open   bool // a transaction
}

func franzOptions(bootstrap []string) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(bootstrap...), kgo.MetadataMinAge(200 * time.Millisecond), kgo.MetadataMaxAge(time.Second)}
}

func newFranzProducer(bootstrap []string, kind producerKind) (producer, error) {
	return franzProducerWith(franzOptions(bootstrap), kind)
}

func franzProducerWith(opts []kgo.Opt, kind producerKind) (producer, error) {
	opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	switch kind {
	case plain:
		opts = append(opts, kgo.DisableIdempotentWrite())
	case transactional:
		opts = append(opts, kgo.TransactionalID(rand.Text()), kgo.TransactionTimeout(5*time.Minute))
	}
	client, err := kgo.NewClient(opts...)
	return &franzProducer{client: client, kind: kind}, err
}

func (p *franzProducer) send(topic string, partition int32, values []string) error {
	if p.kind == transactional && !p.open {
		if err := p.client.BeginTransaction(); err != nil {
			return err
		}
		p.open = true
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	// An idempotent producer ignores the context of a record that it has sent.
	results := make(chan error, len(values)) // one for each
	for _, value := range values {
		p.client.Produce(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)}, func(_ *kgo.Record, err error) { results <- err })
	}
	err := p.client.Flush(ctx)
	for i := 0; err == nil && i < len(values); i++ {
		err = <-results
	}
	return err
}

func (p *franzProducer) end(how kgo.TransactionEndTry) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	p.open = false
	return p.client.EndTransaction(ctx, how)
}

func (p *franzProducer) commit() error { return p.end(kgo.TryCommit) }
func (p *franzProducer) abort() error  { return p.end(kgo.TryAbort) }
func (p *franzProducer) close() error  { p.client.Close(); return nil }

type saramaProducer struct{ sarama.SyncProducer }

func newSaramaProducer(bootstrap []string, kind producerKind) (producer, error) {
	cfg := sarama.NewConfig()
	cfg.Version, cfg.Metadata.RefreshFrequency, cfg.Metadata.Full = sarama.MaxVersion, time.Second, false
	cfg.Producer.RequiredAcks, cfg.Producer.Return.Successes, cfg.Producer.Partitioner = sarama.WaitForAll, true, sarama.NewManualPartitioner
	if kind != plain {
		cfg.Producer.Idempotent, cfg.Net.MaxOpenRequests = true, 1
	}
	if kind == transactional {
		cfg.Producer.Transaction.ID, cfg.Producer.Transaction.Timeout = rand.Text(), 5*time.Minute
		cfg.Producer.Retry.Max, cfg.Producer.Transaction.Retry.Max = 500, 500 // while the coordinator loads
	}
	p, err := sarama.NewSyncProducer(bootstrap, cfg)
	return saramaProducer{p}, err
}

func (p saramaProducer) send(topic string, partition int32, values []string) error {
	if p.IsTransactional() && p.TxnStatus()&sarama.ProducerTxnFlagInTransaction == 0 {
		if err := p.BeginTxn(); err != nil {
			return err
		}
	}
	var messages []*sarama.ProducerMessage
	for _, value := range values {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Partition: partition, Value: sarama.StringEncoder(value)})
	}
	err := p.SendMessages(messages)
	if all, ok := errors.AsType[sarama.ProducerErrors](err); ok {
		return all[0]
	}
	return err
}

func (p saramaProducer) commit() error { return p.CommitTxn() }
func (p saramaProducer) abort() error  { return p.AbortTxn() }
func (p saramaProducer) close() error  { return p.Close() }

type franzMember struct {
	client *kgo.Client
	kind   groupType
	topics []string
	stop   func() // ends the polling
}

func newFranzMember(bootstrap []string, kind groupType, topic string, in *inbox) (changeMember, error) {
	return franzMemberWith(append(franzOptions(bootstrap), kgo.FetchMaxWait(500*time.Millisecond)), kind, topic, in)
}

func franzMemberWith(opts []kgo.Opt, kind groupType, topic string, in *inbox) (changeMember, error) {
	opts = append(opts, kgo.ConsumeTopics(topic))
	switch kind {
	case share:
		opts = append(opts, kgo.ShareGroup(topic))
	case consumer:
		opts = append(opts, kgo.ConsumerGroup(topic), kgo.ServerSideBalancer())
	default:
		opts = append(opts, kgo.ConsumerGroup(topic))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil { // franz-go continues after the errors that it reports
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if kind == share {
					r.Ack(kgo.AckAccept)
				}
				in.add(string(r.Value))
			})
		}
	}()
	return &franzMember{client, kind, []string{topic}, func() { cancel(); <-done }}, nil
}

func (m *franzMember) subscribe(topics ...string) error {
	m.client.PurgeTopicsFromConsuming(slices.DeleteFunc(m.topics, func(topic string) bool { return slices.Contains(topics, topic) })...)
	m.client.AddConsumeTopics(topics...)
	m.topics = slices.Clone(topics)
	return nil
}

func (m *franzMember) close() error {
	m.stop()
	defer m.client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if m.kind == share {
		return m.client.FlushAcks(ctx)
	}
	return m.client.CommitUncommittedOffsets(ctx)
}
