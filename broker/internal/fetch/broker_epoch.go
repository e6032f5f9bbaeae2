package fetch

import "github.com/klamm/klamm/metadata"

// epochStatus says whether a follower's fetch comes from the registered incarnation of its broker.
// Kafka trusts the replica ID of any client with ClusterAction, and does not require a broker
// epoch. But the leader acknowledges and deletes records because of a follower's fetch offset, so a
// false one loses data.
type epochStatus int8

const (
	// epochCurrent means that the fetch comes from the registered broker, or from a consumer.
	epochCurrent epochStatus = iota
	// epochUnknown means that the broker epoch is missing or not registered. The fetch is served,
	// but does not update the follower's state.
	epochUnknown
	// epochAhead is like epochUnknown, but the broker may have just registered while this image
	// lags. The fetch ends early, so that the next one can count.
	epochAhead
	// epochStale means that the fetch comes from an earlier incarnation.
	epochStale
)

// checkEpoch compares the fetch's broker epoch with the registration in an image.
func (run *fetchRun) checkEpoch(img *metadata.Image) epochStatus {
	if !run.follower {
		return epochCurrent
	}
	switch b, ok := img.Broker(run.replica); {
	case run.replicaEpoch < 0:
		if img.Level().HasFetchByLife() {
			return epochUnknown
		}
		return epochCurrent
	case !ok || b.Epoch < run.replicaEpoch:
		return epochAhead
	case b.Fenced && b.Epoch != run.replicaEpoch:
		return epochUnknown
	case b.Epoch > run.replicaEpoch:
		return epochStale
	}
	return epochCurrent
}
