package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/dial"
	cluster "github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// controllerRegistration is what this controller says of itself (KIP-919): its
// advertised listeners and which feature levels it supports.
func (n *node) controllerRegistration(voters *voterSet) (*kmsg.ControllerRegistrationRequest, error) {
	req := kmsg.NewPtrControllerRegistrationRequest()
	req.ControllerID = int32(n.cfg.Node.ID)
	req.IncarnationID = protocol.NewUUID()
	endpoints, err := advertised(n.advertisedController(voters))
	if err != nil {
		return nil, err
	}
	for _, l := range endpoints {
		listener := kmsg.NewControllerRegistrationRequestListener()
		listener.Name, listener.Host, listener.Port, listener.SecurityProtocol = l.Name, l.Host, l.Port, l.SecurityProtocol
		req.Listeners = append(req.Listeners, listener)
	}
	for _, f := range api.SupportedFeatures() {
		feature := kmsg.NewControllerRegistrationRequestFeature()
		feature.Name, feature.MinSupportedVersion, feature.MaxSupportedVersion = f.Name, f.Min, f.Max
		req.Features = append(req.Features, feature)
	}
	return req, nil
}

// advertisedController returns the listeners that this controller publishes. If the first
// binds an address such as 0.0.0.0 and advertises no host, the address that the operator
// gave the other voters is a better guess than this machine's name.
func (n *node) advertisedController(voters *voterSet) []config.Listener {
	listeners := slices.Clone(n.cfg.Listeners.AdvertisedController)
	own := slices.IndexFunc(voters.initial, func(v raftlog.Voter) bool { return v.ID == n.cfg.Node.ID })
	// The address of a standalone voter was itself a guess, by storage format.
	given := own >= 0 && (len(voters.initial) > 1 || len(n.cfg.Quorum.Voters) > 0)
	if !given || len(listeners) == 0 || listeners[0].Host != "" || n.cfg.Listeners.Controller[0].Host == "" {
		return listeners
	}
	if host, port, err := protocol.SplitAddress(voters.initial[own].Endpoint); err == nil && !dial.IsWildcard(host) {
		listeners[0].Host, listeners[0].Port = host, int(port)
	}
	return listeners
}

// registrar registers this controller with the active one, whenever the metadata
// lacks what it says of itself. The active controller sees to its own.
type registrar struct {
	n    *node
	q    *quorum
	req  *kmsg.ControllerRegistrationRequest
	meta *metadata
	news chan struct{} // size 1: a token says that the registration may have changed
}

// Pauses of a registrar: after an answer, until the metadata shows what came of
// it, and what one attempt may take.
const (
	registrationPause   = 5 * time.Second
	registrationTimeout = 30 * time.Second
)

// Publish wakes the registrar where it matters.
func (r *registrar) Publish(delta *cluster.Delta, img *cluster.Image) {
	if !r.due(img) {
		return
	}
	select {
	case r.news <- struct{}{}:
	default:
	}
}

func (r *registrar) due(img *cluster.Image) bool {
	known, ok := img.Controller(r.n.cfg.Node.ID)
	return img.Level().HasControllerRegistration() && !(ok && known.IncarnationID == r.req.IncarnationID)
}

func (r *registrar) run(ctx context.Context) error {
	client := r.n.controllerClient(r.q)
	defer client.Close()
	r.meta.replayer.Subscribe(r)
	for {
		select {
		case <-r.news:
		case <-ctx.Done():
			return nil
		}
		leader, changed := r.q.Leader()
		if !r.due(r.meta.replayer.Image()) {
			continue
		}
		if leader >= 0 && leader != r.n.cfg.Node.ID {
			r.register(ctx, client)
		}
		timer := time.NewTimer(registrationPause)
		select {
		case <-timer.C:
		case <-changed:
		case <-ctx.Done():
		}
		timer.Stop()
		r.Publish(nil, r.meta.replayer.Image())
	}
}

func (r *registrar) register(ctx context.Context, client requester) {
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	answer, err := client.Do(ctx, r.req)
	if err == nil {
		resp, ok := answer.(*kmsg.ControllerRegistrationResponse)
		switch {
		case !ok:
			err = fmt.Errorf("unexpected response %T to a registration", answer)
		case resp.ErrorCode != 0:
			err = protocol.Error(resp.ErrorCode)
		default:
			return
		}
	}
	if ctx.Err() == nil {
		r.n.log.Warn().Err(err).Msg("this controller is not registered yet; retrying")
	}
}

// requester is a controllerclient.Client.
type requester interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}
