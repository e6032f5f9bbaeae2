package main

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// txnProduceVersion is the first version of Produce that adds its partitions
	// to the transaction (KIP-890), and the last that names topics.
	txnProduceVersion = 12
	// javaBackoff is the default retry.backoff.ms of Java's producer.
	javaBackoff = 100 * time.Millisecond
	// txnTimeout is the default transaction.timeout.ms of Java's producer.
	txnTimeout = time.Minute
)

// txnClient is a producer of transaction version 2. Like Java's, it has one
// connection to each broker and retries after a backoff.
type txnClient struct {
	boot     []string
	topic    string
	attempt  time.Duration // limits the wait for one response
	patience time.Duration // limits the retries of one step
	backoff  time.Duration

	id         string
	producerID int64
	epoch      int16
	retries    int64

	conns       map[string]*conn
	turn        int      // selects the bootstrap address to ask
	coordinator string   // address, or "" if it must be looked up
	leaders     []string // address by partition, or nil if they must be looked up
	batch       []byte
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

func (c *txnClient) close() {
	for addr := range c.conns {
		c.drop(addr)
	}
}

func (c *txnClient) drop(addr string) {
	c.conns[addr].Close()
	delete(c.conns, addr)
}

func (c *txnClient) send(addr string, req kmsg.Request) error {
	if c.conns[addr] == nil {
		opened, err := dial(addr, c.attempt)
		if err != nil {
			return err
		}
		if c.conns == nil {
			c.conns = map[string]*conn{}
		}
		c.conns[addr] = opened
	}
	err := c.conns[addr].send(req)
	if err != nil {
		c.drop(addr)
	}
	return err
}

func (c *txnClient) receive(addr string, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.conns[addr].receive(req)
	if err != nil {
		c.drop(addr)
	}
	return resp, err
}

func (c *txnClient) call(addr string, req kmsg.Request) (kmsg.Response, error) {
	if err := c.send(addr, req); err != nil {
		return nil, err
	}
	return c.receive(addr, req)
}

// callAny asks the next bootstrap address, so that a retry reaches another broker.
func (c *txnClient) callAny(req kmsg.Request) (kmsg.Response, error) {
	c.turn++
	return c.call(c.boot[c.turn%len(c.boot)], req)
}

// retry repeats step until it succeeds or fails permanently. After any error but
// CONCURRENT_TRANSACTIONS, it looks up the coordinator and the leaders again.
func (c *txnClient) retry(what string, step func() error) error {
	for end := time.Now().Add(c.patience); ; time.Sleep(c.backoff) {
		err := step()
		if err == nil {
			return nil
		}
		if !retriable(err) || time.Now().After(end) {
			return fmt.Errorf("%s of %s: %w", what, c.id, err)
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) {
			c.coordinator, c.leaders = "", nil
		}
		c.retries++
	}
}

func retriable(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Retriable || code == kerr.ConcurrentTransactions
	}
	return !errors.Is(err, errUnsupported)
}

// findCoordinator looks up the coordinator of the client's ID, and returns its node ID.
func (c *txnClient) findCoordinator() (int32, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType, req.CoordinatorKeys = 1, []string{c.id}
	r, err := c.callAny(req)
	if err != nil {
		return 0, err
	}
	found := r.(*kmsg.FindCoordinatorResponse).Coordinators
	if len(found) == 0 {
		return 0, errors.New("FindCoordinator: an empty response")
	}
	if err := kerr.ErrorForCode(found[0].ErrorCode); err != nil {
		return 0, err
	}
	c.coordinator = net.JoinHostPort(found[0].Host, strconv.Itoa(int(found[0].Port)))
	return found[0].NodeID, nil
}

func (c *txnClient) callCoordinator(req kmsg.Request) (kmsg.Response, error) {
	if c.coordinator == "" {
		if _, err := c.findCoordinator(); err != nil {
			return nil, err
		}
	}
	return c.call(c.coordinator, req)
}

func (c *txnClient) findLeaders() error {
	r, err := c.callAny(metadataRequest(c.topic))
	if err != nil {
		return err
	}
	m := r.(*kmsg.MetadataResponse)
	if err := allLed(m, 1, 0); err != nil {
		return err
	}
	addrs := brokerAddrs(m)
	c.leaders = make([]string, len(m.Topics[0].Partitions))
	for _, p := range m.Topics[0].Partitions {
		c.leaders[p.Partition] = addrs[p.Leader]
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
