package config

import "slices"

// The keys of the balancer.
const (
	BalancerPrefix          = "klamm.balancer."
	BalancerModeKey         = "klamm.balancer.mode"
	BalancerReplaceAfterKey = "klamm.balancer.replace.after.ms"
	BalancerRateKey         = "klamm.balancer.max.bytes.per.second"
	BalancerExcludeKey      = "klamm.balancer.exclude.topics"
	BalancerPausedUntilKey  = "klamm.balancer.paused.until"
	BalancerIntervalKey     = "klamm.balancer.interval.ms"
)

// EvictionsSuspendedKey suspends the evictions of running brokers.
const EvictionsSuspendedKey = "klamm.evictions.suspended"

// clusterKeys can be set only at run time, and only for all brokers. The whole cluster must agree on
// them, which the brokers' files could not ensure.
var clusterKeys = []Key{
	{Name: BalancerModeKey, Type: String, Default: "off", Valid: oneOf{"off", "repair", "full"}, Support: honoured, Doc: "Which replicas move by themselves. repair replaces lost replicas and relieves full disks, and full also evens out the cluster."},
	{Name: BalancerReplaceAfterKey, Type: Int, Default: "1800000", Valid: atLeast(1000), Support: honoured, Doc: "How long a broker or a log directory must be down before its replicas are replaced."},
	{Name: BalancerRateKey, Type: Long, Default: "50000000", Valid: atLeast(1024), Support: honoured, Doc: "The rate at which each broker sends, and at which it fetches, for automatic moves."},
	{Name: BalancerExcludeKey, Type: String, Valid: topicPattern{}, Support: honoured, Doc: "Topics whose whole names match are never moved or repaired automatically."},
	{Name: BalancerPausedUntilKey, Type: Long, Default: "0", Valid: atLeast(0), Support: honoured, Doc: "The time, in milliseconds since the epoch, until which no automatic move starts. klamm cluster balancer pause sets it."},
	{Name: BalancerIntervalKey, Type: Int, Default: "30000", Valid: between{100, 3_600_000}, Support: honoured, Doc: "How often the balancer checks the cluster. Its waits of five minutes, ten minutes and an hour change in proportion."},
	{Name: EvictionsSuspendedKey, Type: Boolean, Default: "false", Support: honoured, Doc: "Whether a broker whose heartbeats arrive stays in its partitions, although it is unreachable or its disk is slow. true also ends every eviction (docs/reference/quorum.md#failure-detection)."},
	{Name: PolicyProtectedKey, Type: String, Valid: topicPattern{}, Support: honoured, Doc: "Topics whose whole names match cannot be deleted, and refuse the requests that would destroy their records."},
}

// clusterKey finds one of clusterKeys or policyKeys.
func clusterKey(name string) (*Key, bool) {
	for _, keys := range [][]Key{clusterKeys, policyKeys} {
		if i := slices.IndexFunc(keys, func(k Key) bool { return k.Name == name }); i >= 0 {
			return &keys[i], true
		}
	}
	return nil, false
}
