// Package decide holds the active controller's decisions: pure functions from an image
// and a request to metadata records and a response.
//
//	records, response := decide.CreateTopics(img, req, env)
//
// Settings, randomness and new IDs come from Env, so the same arguments give the same
// records. A decision changes no state. The controller appends the records, and sends
// the response once they are committed (invariant 9). internal/lint forbids
// contexts, locks, I/O, loggers, clocks and random sources here.
//
// The decisions cover:
//
//   - broker and controller registration, fencing, early eviction and controlled shutdown;
//   - topics, partitions, reassignments and log directory assignments;
//   - configs, features, client quotas, SCRAM credentials and ACLs;
//   - klamm's own features (own_features.go), restores, mirrors (mirrors.go) and the
//     balancer's steps (automatic_moves.go);
//   - topic policies and protected topics, whose rules are in internal/cluster/policy (policies.go);
//   - producer IDs, voters and the first records of a new cluster;
//   - leaders and ISRs, always through partitionChange in election.go, which holds
//     the rules of KIP-966. Where Kafka elects the last known leader, recovery.go compares the logs
//     that brokers report (log_reports.go).
//
// Record order, error codes and error messages follow Kafka 4.4. Records also carry
// their cause (cause.go), and limits.go has limits that Kafka lacks.
//
// Unlike Kafka, the controller refuses to tier an internal topic, and refuses a log.cleanup.policy
// that would make a tiered topic compacted, because a remote copy would bring deleted keys back
// (tiering.go).
//
// Start reading at CreateTopics, then partitionChange.
package decide
