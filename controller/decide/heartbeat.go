package decide

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Progress is the active controller's state of a broker's session, including the offsets that the
// broker must replay before it may proceed.
type Progress struct {
	// Registered is the offset of the broker's registration record. A broker that has replayed it
	// has all metadata from before it registered.
	Registered int64
	// ShutDown is the offset of the latest record of its controlled shutdown. It is meaningless
	// outside of one.
	ShutDown int64
	// Leaving lists the partitions that it still has to leave. If nil, they are listed again.
	Leaving *Leaving
	// FenceReason is the recorded cause if the broker asks to be fenced. It may be empty.
	FenceReason string
	// MarkedStore is the remote store whose marker the broker has found, or zero.
	MarkedStore protocol.UUID
}

// Heartbeat decides the changes that a heartbeat causes. Offline directories are handled before the
// broker's state:
//
//	state          wants               becomes
//	fenced         shut down           fenced, may exit
//	fenced         unfence, caught up  unfenced
//	unfenced       fence               fenced
//	unfenced       shut down           shutting down; with no partitions to leave, fenced, may exit
//	shutting down  shut down           fenced, may exit, once it has replayed all leadership changes
func Heartbeat(
	img *metadata.Image, req *kmsg.BrokerHeartbeatRequest, progress Progress, env Env,
) ([]record.Record, *kmsg.BrokerHeartbeatResponse, error) {
	id := protocol.NodeID(req.BrokerID)
	b, err := checkBrokerEpoch(img, id, protocol.BrokerEpoch(req.BrokerEpoch))
	if err != nil {
		return nil, nil, err
	}
	resp := kmsg.NewPtrBrokerHeartbeatResponse()
	resp.IsCaughtUp = req.CurrentMetadataOffset >= progress.Registered
	resp.IsFenced = b.Fenced
	// Its requested state is decided at a later heartbeat, after its incomplete replicas and lost
	// directories are recorded. The replicas come first, because every heartbeat repeats the
	// directories, while the next report may describe other replicas.
	if records := disqualifyReported(img, env, b); len(records) > 0 {
		return records, resp, nil
	}
	if records := loseDirs(img, b, req, env); len(records) > 0 {
		return records, resp, nil
	}
	var records []record.Record

	switch {
	case b.Fenced && req.WantShutdown:
		resp.ShouldShutdown = true

	case b.Fenced:
		logs := env.Logs.of(img, id)
		unfinished := logs != nil && logs.latest != nil && logs.latest.Unfinished
		if !req.WantFence && resp.IsCaughtUp && !unfinished {
			records = append(records, fencing(b, -1))
			records = because(append(records, electLeaderless(img, env, id)...), ofBroker(id, "caught up with the metadata"))
			resp.IsFenced = false
		}

	case b.InControlledShutdown:
		if req.CurrentMetadataOffset < progress.ShutDown {
			break
		}
		// First move the leaderships that did not fit in one decision, or that a controller
		// failover left behind.
		if records, _ = leaveISRs(img, env, id, false, progress.Leaving); len(records) == 0 {
			records = append(records, fencing(b, 1))
			resp.IsFenced, resp.ShouldShutdown = true, true
		}
		records = because(records, ofBroker(id, shutdown))

	case req.WantFence:
		var more bool // the next heartbeat continues
		records, more = Fence(img, id, cmp.Or(progress.FenceReason, "asked to be fenced"), env, progress.Leaving)
		resp.IsFenced, resp.ShouldShutdown = !more, req.WantShutdown && !more

	case req.WantShutdown:
		moves, _ := leaveISRs(img, env, id, false, progress.Leaving)
		if len(moves) == 0 {
			records = because([]record.Record{fencing(b, 1)}, ofBroker(id, shutdown))
			resp.IsFenced, resp.ShouldShutdown = true, true
			break
		}
		records = append(records, &record.BrokerRegistrationChange{
			BrokerID: id, BrokerEpoch: b.Epoch, InControlledShutdown: 1,
		})
		records = because(append(records, moves...), ofBroker(id, shutdown))

	default:
		records = because(electReported(img, env, id), ofBroker(id, "reported its logs"))
	}
	records = append(records, markRemote(img, id, progress.MarkedStore)...)
	return append(records, cordon(img, b, req)...), resp, nil
}

// cordon records the directories that get no new replicas (Kafka 4.3).
func cordon(img *metadata.Image, b *metadata.Broker, req *kmsg.BrokerHeartbeatRequest) []record.Record {
	if req.Version < 2 || req.CordonedLogDirs == nil || !img.Level().HasCordonedDirs() {
		return nil
	}
	dirs := uuids(req.CordonedLogDirs)
	if b.CordonedLogDirs != nil && slices.Equal(dirs, b.CordonedLogDirs) {
		return nil
	}
	return because([]record.Record{&record.BrokerRegistrationChange{
		BrokerID: b.ID, BrokerEpoch: b.Epoch, CordonedLogDirs: dirs,
	}}, ofBroker(b.ID, "reported its cordoned log directories"))
}

// shutdown is the cause of the records of a controlled shutdown.
const shutdown = "controlled shutdown"

// Fence removes a broker from its partitions and then fences it, so that a fenced broker never
// leads at any offset (invariant 10). If more is true, there were too many partitions for one
// decision, and the caller must call it again with the same leaving.
func Fence(img *metadata.Image, id protocol.NodeID, why string, env Env, leaving *Leaving) (records []record.Record, more bool) {
	b, ok := img.Broker(id)
	if !ok || b.Fenced {
		return nil, false
	}
	if records, more = leaveISRs(img, env, id, false, leaving); !more {
		records = append(records, fencing(b, 1))
	}
	return because(records, ofBroker(id, why)), more
}

func fencing(b *metadata.Broker, change int8) record.Record {
	return &record.BrokerRegistrationChange{BrokerID: b.ID, BrokerEpoch: b.Epoch, Fenced: change}
}

// UnregisterBroker permanently removes a registration. The broker stays in the ELRs. If it
// registers again, that counts as an unclean shutdown and removes it from them. If more is true,
// the caller must call it again, as with Fence.
func UnregisterBroker(img *metadata.Image, id protocol.NodeID, env Env, leaving *Leaving) (records []record.Record, more bool, err error) {
	b, ok := img.Broker(id)
	if !ok {
		return nil, false, protocol.Errorf(protocol.ErrBrokerIDNotRegistered, "Broker ID %d is not currently registered", id)
	}
	if records, more = leaveISRs(img, env, id, false, leaving); !more {
		records = append(records, &record.UnregisterBroker{BrokerID: id, BrokerEpoch: b.Epoch})
	}
	return records, more, nil
}
