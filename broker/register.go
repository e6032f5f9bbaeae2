package broker

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/cluster/staticconfig"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// These bound the backoff after a retriable refusal of the registration. Such a refusal usually
// follows a kill of the broker, because the previous session lasts until the controller detects the
// exit or the session times out.
const (
	firstRegistrationBackoff = 50 * time.Millisecond
	maxRegistrationBackoff   = time.Second
)

// register registers the broker and returns its broker epoch, which is the offset of the
// registration's first record.
func (b *Broker) register(ctx context.Context) (protocol.BrokerEpoch, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, b.cfg.RegistrationTimeout,
		fmt.Errorf("timed out after %v", b.cfg.RegistrationTimeout))
	defer cancel()
	var last error
	started, warned := time.Now(), false
	for backoff := wait.NewBackoff(firstRegistrationBackoff, maxRegistrationBackoff); ; {
		epoch, err := b.registerDespiteStop(ctx)
		if err == nil {
			return epoch, nil
		}
		if isFatalRefusal(err) {
			return -1, fmt.Errorf("register broker %d of cluster %s: %w", b.cfg.NodeID, b.cfg.ClusterID, err)
		}
		overdue := time.Since(started) >= ordinaryRegistrationDelay
		if last == nil || (ctx.Err() == nil && (last.Error() != err.Error() || (overdue && !warned))) {
			last, warned = err, overdue
			level := zerolog.InfoLevel
			if overdue {
				level = zerolog.WarnLevel
			}
			b.log.WithLevel(level).Err(err).Msg("not registered yet; retrying")
		}
		backoff.Sleep(ctx)
		if ctx.Err() != nil {
			return -1, fmt.Errorf("register broker %d: %w: %w", b.cfg.NodeID, context.Cause(ctx), last)
		}
	}
}

// ordinaryRegistrationDelay is how long a registration may fail without a warning. After a quick restart,
// the controller refuses it until it has noticed that the earlier process is gone.
const ordinaryRegistrationDelay = 3 * time.Second

// registrationGrace is how long a broker that is told to stop waits for a registration in flight.
const registrationGrace = 2 * time.Second

// registerDespiteStop is tryToRegister for the first registration. If the previous shutdown was
// clean, the attempt continues for up to registrationGrace after ctx ends. The controller may
// already have assigned a new broker epoch, and the next start counts as clean only if the clean
// shutdown files contain that epoch.
func (b *Broker) registerDespiteStop(ctx context.Context) (protocol.BrokerEpoch, error) {
	if b.cfg.PreviousEpoch < 0 || ctx.Err() != nil {
		return b.tryToRegister(ctx)
	}
	deadline, _ := ctx.Deadline()
	attempt, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		select {
		case <-attempt.Done():
		case <-ctx.Done():
			wait.Sleep(attempt, registrationGrace)
			cancel()
		}
	})
	return b.tryToRegister(attempt)
}

func (b *Broker) tryToRegister(ctx context.Context) (protocol.BrokerEpoch, error) {
	resp, err := b.cfg.Controller.Do(ctx, b.registration())
	if err != nil {
		return -1, err
	}
	r, ok := resp.(*kmsg.BrokerRegistrationResponse)
	if !ok {
		return -1, fmt.Errorf("the controller responded with %T", resp)
	}
	if code := protocol.Error(r.ErrorCode); code != protocol.None {
		return -1, registrationError(code)
	}
	return protocol.BrokerEpoch(r.BrokerEpoch), nil
}

// registerDirs registers again once metadata.version is raised to a level that has log directories.
func (b *Broker) registerDirs(ctx context.Context) {
	// The initial empty image has the latest level.
	raised := func(img *metadata.Image) bool { return b.registeredIn(img) && img.Level().HasDirectories() }
	if _, err := b.applied.Wait(ctx, raised); err != nil {
		return // the broker is stopping
	}
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, b.cfg.RegistrationTimeout)
		_, err := b.tryToRegister(attempt)
		cancel()
		if err == nil {
			b.log.Info().Msg("registered log directories")
			return
		}
		failure.Warn(ctx, b.log).Err(err).Msg("log directories are not registered yet")
		wait.Sleep(ctx, maxRegistrationBackoff)
	}
}

func (b *Broker) registration() *kmsg.BrokerRegistrationRequest {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version = req.MaxVersion()
	req.BrokerID = int32(b.cfg.NodeID)
	req.ClusterID = b.cfg.ClusterID
	req.IncarnationID = b.incarnation
	req.Rack = b.cfg.Rack
	req.PreviousBrokerEpoch = int64(b.cfg.PreviousEpoch)
	for _, ep := range b.cfg.Endpoints {
		l := kmsg.NewBrokerRegistrationRequestListener()
		l.Name, l.Host, l.Port, l.SecurityProtocol = ep.Name, ep.Host, ep.Port, ep.SecurityProtocol
		req.Listeners = append(req.Listeners, l)
	}
	features := append(api.SupportedFeatures(), ownfeature.Cluster.Range())
	if b.cfg.RemoteStorage {
		features = append(features, api.RemoteFeature())
	}
	if b.cfg.Mirrors {
		features = append(features, ownfeature.Mirror.Range())
	}
	if b.cfg.Shared != nil {
		features = append(features, staticconfig.Features(b.cfg.Shared)...)
	}
	for _, f := range features {
		r := kmsg.NewBrokerRegistrationRequestFeature()
		r.Name, r.MinSupportedVersion, r.MaxSupportedVersion = f.Name, f.Min, f.Max
		req.Features = append(req.Features, r)
	}
	if b.cfg.StaticBackup {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: feature.StaticBackup})
	}
	// Sorted, as Kafka sends them.
	offline := b.offline()
	dirs := slices.DeleteFunc(slices.Clone(b.cfg.LogDirs), func(dir protocol.UUID) bool { return slices.Contains(offline, dir) })
	slices.SortFunc(dirs, func(x, y protocol.UUID) int { return slices.Compare(x[:], y[:]) })
	for _, dir := range dirs {
		req.LogDirs = append(req.LogDirs, dir)
	}
	return req
}

// registrationReasons explain the errors, because the response has no message.
var registrationReasons = map[protocol.Error]string{
	protocol.ErrDuplicateBrokerRegistration: "a broker with this node.id still has a session. This is normal just after a restart; otherwise stop that broker or change node.id",
	protocol.ErrInconsistentClusterID:       "cluster ID mismatch: the controllers belong to another cluster. Check cluster.id in meta.properties, log.dirs and the controller addresses",
	protocol.ErrUnsupportedVersion:          "the cluster has finalized a feature level that this version does not support: start a newer version, or lower the level (klamm cluster feature downgrade). If the cluster uses tiered storage (klamm.remote.version), set remote.log.storage.system.enable=true and klamm.remote.url. If it has had a mirror (klamm.mirror.version), set klamm.mirror.sources.dir",
	protocol.ErrInvalidRegistration:         "the controller rejected the registration; check that no other broker has the same log directory id",
	protocol.ErrInvalidRequest:              "the controller rejected the registration as invalid",
	protocol.ErrBrokerIDNotRegistered:       "this node.id has been unregistered",
	protocol.ErrClusterAuthorizationFailed:  "the controller denies ClusterAction to this broker's principal, which is User:ANONYMOUS on a plain text listener; add the principal to super.users",
}

func registrationError(code protocol.Error) error {
	if reason, ok := registrationReasons[code]; ok {
		return fmt.Errorf("%w: %s", code, reason)
	}
	return code
}

// isFatalRefusal reports whether a retry cannot succeed.
func isFatalRefusal(err error) bool {
	switch protocol.CodeOf(err) {
	case protocol.ErrInconsistentClusterID, protocol.ErrUnsupportedVersion, protocol.ErrInvalidRegistration,
		protocol.ErrInvalidRequest, protocol.ErrClusterAuthorizationFailed:
		return true
	}
	return false
}
