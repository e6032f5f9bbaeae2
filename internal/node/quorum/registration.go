package quorum

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/cluster/staticconfig"
	"github.com/klamm/klamm/internal/node/ownname"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// newRegistration returns this controller's registration (KIP-919): its advertised listeners,
// the feature levels that it supports, and the settings that concern other nodes.
func (c *controllerRole) newRegistration() (*kmsg.ControllerRegistrationRequest, error) {
	req := kmsg.NewPtrControllerRegistrationRequest()
	req.ControllerID = int32(c.Config.Node.ID)
	req.IncarnationID = protocol.NewUUID()
	endpoints, err := c.Advertised(c.advertisedListeners(), func() []string {
		replayer := c.Metadata.Replayer
		return ownname.OfController(c.Config.Node.ID, replayer.Image(), replayer.Quorum().Voters, c.voters.formatted.Voters)
	})
	if err != nil {
		return nil, err
	}
	for _, l := range endpoints {
		listener := kmsg.NewControllerRegistrationRequestListener()
		listener.Name, listener.Host, listener.Port, listener.SecurityProtocol = l.Name, l.Host, l.Port, l.SecurityProtocol
		req.Listeners = append(req.Listeners, listener)
	}
	for _, f := range append(api.SupportedFeatures(), staticconfig.Features(c.Config.Shared())...) {
		feature := kmsg.NewControllerRegistrationRequestFeature()
		feature.Name, feature.MinSupportedVersion, feature.MaxSupportedVersion = f.Name, f.Min, f.Max
		req.Features = append(req.Features, feature)
	}
	return req, nil
}

// advertisedListeners returns the listeners that this controller publishes. If the first
// binds an address such as 0.0.0.0 and advertises no host, the address that the operator
// gave the other voters is a better guess than this machine's name.
func (c *controllerRole) advertisedListeners() []config.Listener {
	listeners := slices.Clone(c.Config.Listeners.AdvertisedController)
	own := slices.IndexFunc(c.voters.initial, func(v raftlog.Voter) bool { return v.ID == c.Config.Node.ID })
	// The address of a standalone voter was itself a guess, by storage format.
	given := own >= 0 && (len(c.voters.initial) > 1 || len(c.Config.Quorum.Voters) > 0)
	if !given || len(listeners) == 0 || listeners[0].Host != "" || c.Config.Listeners.Controller[0].Host == "" {
		return listeners
	}
	if host, port, err := protocol.SplitAddress(c.voters.initial[own].Endpoint); err == nil && !dial.IsWildcard(host) {
		listeners[0].Host, listeners[0].Port = host, int(port)
	}
	return listeners
}

// registrar registers this controller with the active one whenever the metadata lacks this
// incarnation. The active controller registers itself.
type registrar struct {
	*controllerRole
	changes chan struct{} // size 1: the registration may be outdated
	feature chan struct{} // size 1: one of klamm's own features has become available, which ends a pause
}

// registrationPause lets the metadata show the result of an attempt, and registrationTimeout bounds
// one attempt.
const (
	registrationPause   = 5 * time.Second
	registrationTimeout = 30 * time.Second
)

// Publish wakes the registrar if a registration is due.
func (r *registrar) Publish(delta *metadata.Delta, img *metadata.Image) {
	if delta != nil && ownfeature.BecameAvailable(delta.Base(), img) {
		wait.Signal(r.feature)
	}
	if decide.DueRegistration(img, r.registration) != nil {
		wait.Signal(r.changes)
	} else {
		r.Tasks.Report(registrationTask, nil)
	}
}

var registrationTask = failure.Task{Work: "register as a controller", Step: checkControllerAccess, Patience: time.Minute}

func (r *registrar) run(ctx context.Context) error {
	client := r.ControllerClient(r.controllerRole)
	defer client.Close()
	r.Metadata.Replayer.Subscribe(r)
	for {
		select {
		case <-r.changes:
		case <-ctx.Done():
			return nil
		}
		select {
		case <-r.feature: // the image below has that change
		default:
		}
		leader, changed := r.Leader()
		due := decide.DueRegistration(r.Metadata.Replayer.Image(), r.registration)
		if due == nil {
			continue
		}
		if leader >= 0 && leader != r.Config.Node.ID {
			err := r.register(ctx, client, due)
			r.Tasks.Report(registrationTask, err)
			if err != nil {
				failure.Warn(ctx, r.Log).Err(err).Msg("this controller is not registered yet; retrying")
			}
		}
		timer := time.NewTimer(registrationPause)
		select {
		case <-timer.C:
		case <-changed:
		case <-r.feature:
		case <-ctx.Done():
		}
		timer.Stop()
		r.Publish(nil, r.Metadata.Replayer.Image())
	}
}

func (r *registrar) register(ctx context.Context, client *controllerclient.Client, req *kmsg.ControllerRegistrationRequest) error {
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	response, err := client.Do(ctx, req)
	if err != nil {
		return err
	}
	resp, ok := response.(*kmsg.ControllerRegistrationResponse)
	switch {
	case !ok:
		return fmt.Errorf("unexpected response %T to a registration", response)
	case resp.ErrorCode != 0:
		return protocol.Error(resp.ErrorCode)
	}
	return nil
}

// catchUpWatcher reports when a controller's image is up to date. It implements replay.Subscriber.
type catchUpWatcher struct{ *controllerRole }

// Publish looks for this process's registration, which follows everything that was committed
// before its start. An older metadata.version has none; there, a record of the current leader does.
func (w catchUpWatcher) Publish(_ *metadata.Delta, img *metadata.Image) {
	own, ok := img.Controller(w.own.ID)
	current := ok && own.IncarnationID == w.registration.IncarnationID
	if !current && img.Offset() >= 0 && !img.Level().HasControllerRegistration() {
		leadership, _ := w.engine.Leadership()
		current = leadership.Leader != protocol.NoNode && leadership.Epoch == img.Epoch()
	}
	if current {
		w.caughtUp.Store(true)
		w.CaughtUp()
	}
}
