// Package fakebroker provides brokers that only register and send heartbeats. They let tests and
// benchmarks load a controller with more partitions than the machine could store.
package fakebroker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/protocol"
)

// Config describes a broker.
type Config struct {
	ID                int32
	ClusterID         string
	Port              uint16 // advertised on localhost
	HeartbeatInterval time.Duration
	// Send sends a request to the active controller. The broker's calls never overlap.
	Send func(kmsg.Request) (kmsg.Response, error)
}

// Broker is a registered broker.
type Broker struct {
	Config
	epoch      int64
	stop       context.CancelFunc
	heartbeats errgroup.Group
}

// Start registers and unfences a broker, which then sends heartbeats until Stop.
func Start(cfg Config) (*Broker, error) {
	b := &Broker{Config: cfg}
	if err := b.register(); err != nil {
		return nil, fmt.Errorf("register broker %d: %w", b.ID, err)
	}
	if err := b.keepAlive(); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	b.stop = stop
	b.heartbeats.Go(func() error { return b.run(ctx) })
	return b, nil
}

// Stop ends the heartbeats. It returns an error if one has failed or the broker was fenced, and
// may be called repeatedly.
func (b *Broker) Stop() error {
	b.stop()
	return b.heartbeats.Wait()
}

// ShutDown stops the broker with a controlled shutdown. It returns the time from its first
// request until it may exit.
func (b *Broker) ShutDown(timeout time.Duration) (time.Duration, error) {
	if err := b.Stop(); err != nil {
		return 0, err
	}
	for began := time.Now(); time.Since(began) < timeout; time.Sleep(time.Millisecond) {
		resp, err := b.heartbeat(true)
		if err != nil || resp.ShouldShutdown {
			return time.Since(began), err
		}
	}
	return 0, errors.New("the controller does not let the broker shut down")
}

func (b *Broker) register() error {
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.ClientSoftwareName, versions.ClientSoftwareVersion = "fakebroker", "1"
	r, err := b.Send(versions)
	if err != nil {
		return err
	}
	req := &kmsg.BrokerRegistrationRequest{
		BrokerID:            b.ID,
		ClusterID:           b.ClusterID,
		IncarnationID:       protocol.NewUUID(),
		Listeners:           []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "localhost", Port: b.Port}},
		LogDirs:             [][16]byte{protocol.NewUUID()},
		PreviousBrokerEpoch: -1,
	}
	for _, f := range r.(*kmsg.ApiVersionsResponse).FinalizedFeatures {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.MinVersionLevel, MaxSupportedVersion: f.MaxVersionLevel,
		})
	}
	r, err = b.Send(req)
	if err != nil {
		return err
	}
	resp := r.(*kmsg.BrokerRegistrationResponse)
	b.epoch = resp.BrokerEpoch
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (b *Broker) run(ctx context.Context) error {
	ticker := time.NewTicker(b.HeartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		if err := b.keepAlive(); err != nil {
			return err
		}
	}
}

func (b *Broker) keepAlive() error {
	resp, err := b.heartbeat(false)
	if err == nil && resp.IsFenced {
		return fmt.Errorf("broker %d is fenced", b.ID)
	}
	return err
}

// heartbeat claims that the broker has replayed every record, so that only the controller's work counts.
func (b *Broker) heartbeat(wantShutdown bool) (*kmsg.BrokerHeartbeatResponse, error) {
	r, err := b.Send(&kmsg.BrokerHeartbeatRequest{
		BrokerID: b.ID, BrokerEpoch: b.epoch, CurrentMetadataOffset: math.MaxInt32, WantShutdown: wantShutdown,
	})
	if err == nil {
		err = kerr.ErrorForCode(ErrorCode(r))
	}
	if err != nil {
		return nil, fmt.Errorf("heartbeat of broker %d: %w", b.ID, err)
	}
	return r.(*kmsg.BrokerHeartbeatResponse), nil
}

// ErrorCode returns the code of a response to a broker's request, so that Send can retry it.
func ErrorCode(resp kmsg.Response) int16 {
	switch resp := resp.(type) {
	case *kmsg.BrokerRegistrationResponse:
		return resp.ErrorCode
	case *kmsg.BrokerHeartbeatResponse:
		return resp.ErrorCode
	}
	versions := resp.(*kmsg.ApiVersionsResponse)
	if versions.ErrorCode == 0 && len(versions.FinalizedFeatures) == 0 {
		return kerr.NotController.Code // it has not written its first records yet
	}
	return versions.ErrorCode
}
