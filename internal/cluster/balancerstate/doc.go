// Package balancerstate defines what the balancer's planner, the controller and the admin client share.
//
// The balancer starts ordinary reassignments that replace one replica each. Its settings are cluster-wide
// dynamic configs (settings.go). The metadata lists its moves in hidden config records, so that brokers
// throttle them and the controller completes them by a stricter rule (move.go).
//
// The planner, in broker/internal/balancer, sends AlterPartitionReassignments with a Step in the tagged field
// wire.Balancer of each partition. The controller checks every rule that it can evaluate from the metadata
// image (rules.go), so a stale or duplicate planner is harmless. The planner uses the same rules to say why
// a partition is blocked.
//
// A DescribeLogDirs request with wire.Balancer asks a broker for its Response (report.go).
//
// Everything here is pure. Start reading at Rules.Check.
package balancerstate
