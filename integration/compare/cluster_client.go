package main

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// javaBackoff is the default retry.backoff.ms of Java's clients.
const javaBackoff = 100 * time.Millisecond

// transactionKey is the key type of a transactional ID in FindCoordinator. That of a group is 0.
const transactionKey = 1

// clusterClient is what transactional producers and group members share. Like Java's
// clients, it has one connection to each broker and retries after a backoff.
type clusterClient struct {
	boot     []string
	topic    string
	attempt  time.Duration // limits the wait for one response
	patience time.Duration // limits the retries of one step
	backoff  time.Duration

	id      string // transactional ID or group ID
	keyType int8
	retries int64

	conns       map[string]*conn
	turn        int      // selects the bootstrap address to ask
	coordinator string   // address, or "" if it must be looked up
	leaders     []string // address by partition, or nil if they must be looked up
}

// javaClient returns a client of the topic with Java's backoff.
func javaClient(tg *target, t *topic, timeout time.Duration) clusterClient {
	return clusterClient{boot: tg.boot, topic: t.name, attempt: timeout, patience: timeout, backoff: javaBackoff, leaders: t.leaders}
}

func (c *clusterClient) close() {
	for addr := range c.conns {
		c.drop(addr)
	}
}

func (c *clusterClient) drop(addr string) {
	c.conns[addr].Close()
	delete(c.conns, addr)
}

func (c *clusterClient) send(addr string, req kmsg.Request) error {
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

func (c *clusterClient) receive(addr string, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.conns[addr].receive(req)
	if err != nil {
		c.drop(addr)
	}
	return resp, err
}

func (c *clusterClient) call(addr string, req kmsg.Request) (kmsg.Response, error) {
	if err := c.send(addr, req); err != nil {
		return nil, err
	}
	return c.receive(addr, req)
}

// callAny asks the next bootstrap address, so that a retry reaches another broker.
func (c *clusterClient) callAny(req kmsg.Request) (kmsg.Response, error) {
	c.turn++
	return c.call(c.boot[c.turn%len(c.boot)], req)
}

// retry repeats step until it succeeds or fails permanently. After any error but
// CONCURRENT_TRANSACTIONS, it looks up the coordinator and the leaders again.
func (c *clusterClient) retry(what string, step func() error) error {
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
func (c *clusterClient) findCoordinator() (int32, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType, req.CoordinatorKeys = c.keyType, []string{c.id}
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

func (c *clusterClient) callCoordinator(req kmsg.Request) (kmsg.Response, error) {
	if c.coordinator == "" {
		if _, err := c.findCoordinator(); err != nil {
			return nil, err
		}
	}
	return c.call(c.coordinator, req)
}

func (c *clusterClient) findLeaders() error {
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
