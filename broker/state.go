package broker

// State is a broker's lifecycle state. The numbers are those of Kafka's BrokerState, which no
// longer uses 4 and 5.
type State int32

// The states, in the order in which a broker passes through them.
const (
	// NotRunning is before Run.
	NotRunning State = 0
	// Starting: registering, and catching up with the metadata.
	Starting State = 1
	// Recovery: loading logs, becoming leader and follower, waiting to be unfenced.
	Recovery State = 2
	// Running: unfenced and serving.
	Running State = 3
	// PendingControlledShutdown: the controller moves leaderships away.
	PendingControlledShutdown State = 6
	// ShuttingDown is the final state.
	ShuttingDown State = 7
)

// String returns Kafka's name of the state.
func (s State) String() string {
	switch s {
	case NotRunning:
		return "NOT_RUNNING"
	case Starting:
		return "STARTING"
	case Recovery:
		return "RECOVERY"
	case Running:
		return "RUNNING"
	case PendingControlledShutdown:
		return "PENDING_CONTROLLED_SHUTDOWN"
	case ShuttingDown:
		return "SHUTTING_DOWN"
	}
	return "UNKNOWN"
}
