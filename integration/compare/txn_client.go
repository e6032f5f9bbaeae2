package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// txnProduceVersion is the first version of Produce that adds its partitions
	// to the transaction (KIP-890), and the last that names topics.
	txnProduceVersion = 12
	// txnTimeout is the default transaction.timeout.ms of Java's producer.
	txnTimeout = time.Minute
)

// txnClient is a producer of transaction version 2.
type txnClient struct {
	clusterClient
	producerID int64
	epoch      int16
	batch      []byte
}

func newTxnClient(c clusterClient) *txnClient {
	c.keyType = transactionKey
	return &txnClient{clusterClient: c}
}

// requireTxnVersion2 fails unless the cluster has finalized transaction.version 2 or later.
func requireTxnVersion2(boot []string, timeout time.Duration) error {
	c, err := dialAny(boot, timeout)
	if err != nil {
		return err
	}
	defer c.Close()
	r, err := c.call(apiVersionsRequest())
	if err != nil {
		return err
	}
	level := int16(0)
	for _, f := range r.(*kmsg.ApiVersionsResponse).FinalizedFeatures {
		if f.Name == "transaction.version" {
			level = f.MaxVersionLevel
		}
	}
	if level < 2 {
		return fmt.Errorf("transaction.version is %d, want 2; raise it with kafka-features", level)
	}
	return nil
}

// init makes the client the producer of a transactional ID.
func (c *txnClient) init(id string) error {
	c.id, c.coordinator = id, ""
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &c.id, int32(txnTimeout.Milliseconds())
	return c.retry("InitProducerId", func() error {
		r, err := c.callCoordinator(req)
		if err != nil {
			return err
		}
		resp := r.(*kmsg.InitProducerIDResponse)
		c.producerID, c.epoch = resp.ProducerID, resp.ProducerEpoch
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// write begins a transaction with one batch of the values in each partition.
func (c *txnClient) write(partitions []int32, values [][]byte) error {
	c.batch = appendBatch(c.batch[:0], values...)
	markTransactional(c.batch, c.producerID, c.epoch)
	open := slices.Clone(partitions)
	return c.retry("Produce", func() (err error) {
		open, err = c.produce(open)
		return err
	})
}

// produce sends the batch to all leaders at once, and returns the partitions
// that have not acknowledged it.
func (c *txnClient) produce(open []int32) (_ []int32, failure error) {
	if c.leaders == nil {
		if err := c.findLeaders(); err != nil {
			return open, err
		}
	}
	note := func(err error) {
		if failure == nil || !retriable(err) {
			failure = err
		}
	}
	requests := c.produceRequests(open)
	for addr, req := range requests {
		if err := c.send(addr, req); err != nil {
			note(err)
			delete(requests, addr)
		}
	}
	for addr, req := range requests {
		r, err := c.receive(addr, req)
		if err != nil {
			note(err)
			continue
		}
		for _, t := range r.(*kmsg.ProduceResponse).Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					note(err)
					continue
				}
				open = slices.DeleteFunc(open, func(n int32) bool { return n == p.Partition })
			}
		}
	}
	if failure == nil && len(open) > 0 {
		failure = fmt.Errorf("no response for partitions %v", open)
	}
	return open, failure
}

// produceRequests returns one request for each leader of the partitions.
func (c *txnClient) produceRequests(partitions []int32) map[string]*kmsg.ProduceRequest {
	requests := map[string]*kmsg.ProduceRequest{}
	for _, n := range partitions {
		req := requests[c.leaders[n]]
		if req == nil {
			req = kmsg.NewPtrProduceRequest()
			req.TransactionID, req.Acks, req.TimeoutMillis = &c.id, -1, int32(c.attempt.Milliseconds())
			req.Topics = []kmsg.ProduceRequestTopic{{Topic: c.topic}}
			requests[c.leaders[n]] = req
		}
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: n, Records: c.batch})
	}
	return requests
}

// commit commits the open transaction, and adopts the epoch of the next one.
func (c *txnClient) commit() error {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = c.id, c.producerID, c.epoch, true
	return c.retry("EndTxn", func() error {
		r, err := c.callCoordinator(req)
		if err != nil {
			return err
		}
		resp := r.(*kmsg.EndTxnResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return err
		}
		c.producerID, c.epoch = resp.ProducerID, resp.ProducerEpoch
		return nil
	})
}
