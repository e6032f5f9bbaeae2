package quorum

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// voterRecordInterval is how often a controller checks its entry in the Voters record.
const voterRecordInterval = 3 * time.Second

// ordinaryVoterRecordFailures is how many requests in a row may fail without a warning. The leader changes
// one voter at a time, so it refuses some requests whenever several controllers join at once.
const ordinaryVoterRecordFailures = 3

// leaderPollInterval replaces it while the quorum has no leader, and while the node is joining.
const leaderPollInterval = 200 * time.Millisecond

// voterRecord keeps this controller's entry among the voters of a dynamic quorum (KIP-853) up to
// date. With controller.quorum.auto.join.enable, it also adds a missing entry; selfManaged
// decides that under klamm.quorum.controllers.
type voterRecord struct {
	*controllerRole
	want record.Voter
}

func (c *controllerRole) newVoterRecord() *voterRecord {
	v := &voterRecord{controllerRole: c, want: record.Voter{ID: c.own.ID, DirectoryID: c.own.DirectoryID}}
	for _, l := range c.registration.Listeners {
		v.want.Endpoints = append(v.want.Endpoints, record.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	for _, f := range api.SupportedFeatures() {
		if f.Name == feature.KRaftVersion {
			v.want.MinKRaft, v.want.MaxKRaft = f.Min, f.Max
		}
	}
	return v
}

// checkControllerAccess is the step for a controller whose requests the active controller refuses.
const checkControllerAccess = "check that the node reaches the active controller, and that its principal is in super.users there"

var voterRecordTask = failure.Task{Work: "update its entry among the voters", Step: checkControllerAccess, Patience: time.Minute}

func (v *voterRecord) run(ctx context.Context) error {
	client := v.ControllerClient(v.controllerRole)
	defer client.Close()
	timer := time.NewTimer(0)
	defer timer.Stop()
	failures := 0 // in a row
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return nil
		}
		if v.managed != nil {
			v.managed.recordProgress()
		}
		var err error
		if req := v.request(ctx, client); req != nil {
			if err = v.send(ctx, client, req); err != nil && ctx.Err() == nil {
				failures++
				level := zerolog.WarnLevel
				if failures <= ordinaryVoterRecordFailures {
					level = zerolog.InfoLevel
				}
				v.RequestLog.WithLevel(level).Err(err).Str("request", kmsg.NameForKey(req.Key())).Msg("failed to update this controller's voter record; retrying")
			}
		}
		v.Tasks.Report(voterRecordTask, err)
		if err == nil {
			failures = 0
		}
		if leader, _ := v.Leader(); err == nil && (leader == protocol.NoNode || (v.managed != nil && v.managed.unsettled())) {
			timer.Reset(leaderPollInterval)
		} else {
			timer.Reset(wait.UntilTick(voterRecordInterval))
		}
	}
}

// request returns the next request that corrects the entry, or nil if there is nothing to do.
func (v *voterRecord) request(ctx context.Context, client *controllerclient.Client) kmsg.Request {
	quorum := v.Metadata.Replayer.Quorum()
	leadership, _ := v.engine.Leadership()
	if quorum.Version == 0 && v.managed != nil {
		return v.managed.upgradeRequest()
	}
	if quorum.Version == 0 || quorum.Voters == nil || leadership.Leader == protocol.NoNode {
		return nil
	}
	// A node that is still catching up would act on voters that have changed since.
	joins := v.Config.Quorum.AutoJoin || (v.managed != nil && v.managed.awaitsVote() && v.caughtUp.Load())
	at := slices.IndexFunc(quorum.Voters.Voters, func(o record.Voter) bool { return o.ID == v.want.ID })
	switch {
	case at < 0 && joins:
		req := kmsg.NewPtrAddRaftVoterRequest()
		req.ClusterID, req.VoterID, req.VoterDirectoryID = &v.ClusterID, int32(v.want.ID), v.want.DirectoryID
		req.TimeoutMillis, req.AckWhenCommitted = int32(registrationTimeout.Milliseconds()), false
		for _, e := range v.want.Endpoints {
			l := kmsg.NewAddRaftVoterRequestListener()
			l.Name, l.Host, l.Port = e.Name, e.Host, e.Port
			req.Listeners = append(req.Listeners, l)
		}
		return req
	case at < 0:
		return nil
	}
	known := quorum.Voters.Voters[at]
	switch {
	case known.DirectoryID != v.want.DirectoryID && joins:
		if v.managed != nil && !v.managed.predecessorIsGone(ctx, requestor(client.Do)) {
			return nil
		}
		req := kmsg.NewPtrRemoveRaftVoterRequest()
		req.ClusterID, req.VoterID, req.VoterDirectoryID = &v.ClusterID, int32(known.ID), known.DirectoryID
		return req
	case known.DirectoryID != v.want.DirectoryID,
		slices.Equal(known.Endpoints, v.want.Endpoints) && known.MinKRaft == v.want.MinKRaft && known.MaxKRaft == v.want.MaxKRaft:
		return nil
	}
	req := kmsg.NewPtrUpdateRaftVoterRequest()
	req.ClusterID, req.CurrentLeaderEpoch = &v.ClusterID, int32(leadership.Epoch)
	req.VoterID, req.VoterDirectoryID = int32(v.want.ID), v.want.DirectoryID
	req.KRaftVersionFeature.MinSupportedVersion, req.KRaftVersionFeature.MaxSupportedVersion = v.want.MinKRaft, v.want.MaxKRaft
	for _, e := range v.want.Endpoints {
		l := kmsg.NewUpdateRaftVoterRequestListener()
		l.Name, l.Host, l.Port = e.Name, e.Host, e.Port
		req.Listeners = append(req.Listeners, l)
	}
	return req
}

// requestor makes a function a kmsg.Requestor.
type requestor func(context.Context, kmsg.Request) (kmsg.Response, error)

func (do requestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return do(ctx, req)
}

func (v *voterRecord) send(ctx context.Context, client *controllerclient.Client, req kmsg.Request) error {
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	response, err := client.Do(ctx, req)
	if err != nil {
		return err
	}
	var code int16
	var text *string
	switch resp := response.(type) {
	case *kmsg.AddRaftVoterResponse:
		code, text = resp.ErrorCode, resp.ErrorMessage
	case *kmsg.RemoveRaftVoterResponse:
		code, text = resp.ErrorCode, resp.ErrorMessage
	case *kmsg.UpdateFeaturesResponse:
		code, text = resp.ErrorCode, resp.ErrorMessage
	case *kmsg.UpdateRaftVoterResponse:
		code = resp.ErrorCode
	default:
		return fmt.Errorf("unexpected response %T", response)
	}
	switch {
	case code == 0:
		return nil
	case text != nil && *text != "":
		return fmt.Errorf("%w: %s", protocol.Error(code), *text)
	}
	return protocol.Error(code)
}
