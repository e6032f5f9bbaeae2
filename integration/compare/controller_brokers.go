package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

const (
	// clusterID is the one with which the launchers format their nodes.
	clusterID = "a2xhbW0tdGVzdC1jbHVzdA"
	// heartbeatInterval is the default of broker.heartbeat.interval.ms.
	heartbeatInterval = 2 * time.Second
	firstBrokerID     = 101
)

// registeredBroker exists only as a registration and its heartbeats.
type registeredBroker struct {
	id    int32
	epoch int64

	mu   sync.Mutex // serializes the requests
	conn *conn
	gone bool // it has shut down
}

// registeredBrokers send heartbeats until they are stopped.
type registeredBrokers struct {
	all     []*registeredBroker
	stopped chan struct{}
	loops   errgroup.Group
	stop    func() error // it returns an error if a broker was fenced
}

// registerBrokers returns brokers that must be closed, even with an error.
func registerBrokers(addr string, count int) (*registeredBrokers, error) {
	r := &registeredBrokers{stopped: make(chan struct{})}
	r.stop = sync.OnceValue(func() error {
		close(r.stopped)
		return r.loops.Wait()
	})
	for i := range int32(count) {
		b := &registeredBroker{id: firstBrokerID + i}
		err := untilActive(addr, b.register)
		if err == nil {
			b.conn, err = dialController(addr)
		}
		if err != nil {
			return r, err
		}
		r.all = append(r.all, b)
		if err := b.keepAlive(); err != nil {
			return r, err
		}
		r.loops.Go(func() error { return b.run(r.stopped) })
	}
	return r, nil
}

func (r *registeredBrokers) close() {
	_ = r.stop() // a run that succeeds has checked it
	for _, b := range r.all {
		_ = b.conn.Close()
	}
}

// shutDownOne returns the time from a broker's first request to shut down until it may exit.
func (r *registeredBrokers) shutDownOne() (time.Duration, error) {
	b := r.all[0]
	b.mu.Lock()
	defer b.mu.Unlock()
	b.gone = true
	for began := time.Now(); time.Since(began) < controllerTimeout; time.Sleep(time.Millisecond) {
		resp, err := b.heartbeatLocked(true)
		if err != nil || resp.ShouldShutdown {
			return time.Since(began), err
		}
	}
	return 0, errors.New("the controller does not let the broker shut down")
}

func (b *registeredBroker) register(c *conn) error {
	versions, err := c.call(apiVersionsRequest())
	if err != nil {
		return err
	}
	req := &kmsg.BrokerRegistrationRequest{BrokerID: b.id, ClusterID: clusterID, PreviousBrokerEpoch: -1, LogDirs: make([][16]byte, 1)}
	_, _ = rand.Read(req.IncarnationID[:]) // it never fails
	_, _ = rand.Read(req.LogDirs[0][:])
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "localhost", Port: 1}}
	for _, f := range versions.(*kmsg.ApiVersionsResponse).FinalizedFeatures {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.MinVersionLevel, MaxSupportedVersion: f.MaxVersionLevel})
	}
	if len(req.Features) == 0 {
		return kerr.NotController // it has not written its first records yet
	}
	r, err := c.call(req)
	if err != nil {
		return err
	}
	resp := r.(*kmsg.BrokerRegistrationResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return fmt.Errorf("register broker %d: %w", b.id, err)
	}
	b.epoch = resp.BrokerEpoch
	return nil
}

func (b *registeredBroker) run(stopped <-chan struct{}) error {
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-stopped:
			return nil
		case <-ticker.C:
		}
		if err := b.keepAlive(); err != nil {
			return err
		}
	}
}

func (b *registeredBroker) keepAlive() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.gone {
		return nil
	}
	resp, err := b.heartbeatLocked(false)
	if err == nil && resp.IsFenced {
		return fmt.Errorf("broker %d is fenced", b.id)
	}
	return err
}

// heartbeatLocked claims that the broker has replayed every record, so that only the controller's work counts.
func (b *registeredBroker) heartbeatLocked(wantShutdown bool) (*kmsg.BrokerHeartbeatResponse, error) {
	r, err := b.conn.call(&kmsg.BrokerHeartbeatRequest{BrokerID: b.id, BrokerEpoch: b.epoch, CurrentMetadataOffset: math.MaxInt32, WantShutdown: wantShutdown})
	if err != nil {
		return nil, err
	}
	resp := r.(*kmsg.BrokerHeartbeatResponse)
	if resp.ErrorCode == kerr.RequestTimedOut.Code { // Kafka drops a heartbeat that has waited for a second
		return b.heartbeatLocked(wantShutdown)
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, fmt.Errorf("heartbeat of broker %d: %w", b.id, err)
	}
	return resp, nil
}
