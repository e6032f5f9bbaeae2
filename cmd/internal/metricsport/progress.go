package metricsport

// LoadingLogs begins the reason that /readyz gives while a broker opens its logs. The rest of the
// reason changes only when the broker advances, which klamm probe relies on.
const LoadingLogs = "the broker is loading its logs: "
