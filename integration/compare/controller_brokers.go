package main

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/fakebroker"
)

const (
	// clusterID is the one with which the launchers format their nodes.
	clusterID = "a2xhbW0tdGVzdC1jbHVzdA"
	// heartbeatInterval is the default of broker.heartbeat.interval.ms.
	heartbeatInterval = 2 * time.Second
	firstBrokerID     = 101
)

// registeredBrokers send heartbeats until they are stopped.
type registeredBrokers struct {
	all   []*fakebroker.Broker
	conns []*conn
}

// registerBrokers returns brokers that must be closed, even with an error.
func registerBrokers(addr string, count int) (*registeredBrokers, error) {
	r := &registeredBrokers{}
	for i := range int32(count) {
		c, err := dialController(addr)
		if err != nil {
			return r, err
		}
		r.conns = append(r.conns, c)
		b, err := fakebroker.Start(fakebroker.Config{
			ID: firstBrokerID + i, ClusterID: clusterID, Port: 1, HeartbeatInterval: heartbeatInterval, Send: c.callAsBroker,
		})
		if err != nil {
			return r, err
		}
		r.all = append(r.all, b)
	}
	return r, nil
}

// stop returns an error if a broker was fenced.
func (r *registeredBrokers) stop() (err error) {
	for _, b := range r.all {
		err = errors.Join(err, b.Stop())
	}
	return err
}

func (r *registeredBrokers) close() {
	_ = r.stop() // a run that succeeds has checked it
	for _, c := range r.conns {
		_ = c.Close()
	}
}

// callAsBroker repeats a request while the controller is not active yet, or is busy. Kafka drops
// a heartbeat that has waited for a second.
func (c *conn) callAsBroker(req kmsg.Request) (kmsg.Response, error) {
	for deadline := time.Now().Add(controllerTimeout); ; time.Sleep(time.Millisecond) {
		resp, err := c.call(req)
		if err != nil {
			return nil, err
		}
		code := fakebroker.ErrorCode(resp)
		if (code != kerr.NotController.Code && code != kerr.RequestTimedOut.Code) || time.Now().After(deadline) {
			return resp, nil
		}
	}
}
