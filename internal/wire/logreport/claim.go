package logreport

// Standing is what the metadata adds to a replica's report.
type Standing struct {
	// Rank counts the replicas that were in the ISR after this one.
	Rank int `json:"rank"`
	// Complete is set if the replica has all committed records.
	Complete bool `json:"complete"`
}

// StandingOf returns the standing of a replica whose log is in the given state. rank and hadAll
// are from metadata.Partition.ISRRank, and eligible is set for a member of the ELR.
func StandingOf(s State, rank int, hadAll, eligible bool) Standing {
	return Standing{rank, (hadAll && s.Has(Whole)) || (eligible && !s.Has(Incomplete))}
}

// Claim is what an election knows of a replica.
type Claim struct {
	Log
	Standing
}

// YieldsTo reports whether c must not be elected while later is available, even if its last
// epoch is higher. A leader can commit records of an earlier epoch without writing any of its
// own (figure 8 of the Raft paper), so a replica that has left the ISR may hold uncommitted
// records of a higher epoch in their place. The relation has no cycles, because only a complete
// replica is yielded to, and among those it follows Rank.
//
// Suppose that broker 1 leads in epoch 6, writes a record that nobody fetches, and fails. Broker 2 then leads in
// epoch 7. It writes nothing, but commits records from epoch 5 that broker 1 lacks. Broker 1 now has the higher
// last epoch, but electing it would truncate committed records.
func (c Claim) YieldsTo(later Claim) bool {
	if later.Complete && !c.Complete && later.endsInDamage() && c.End.Compare(later.End) <= 0 {
		return true // the election of c would truncate the damaged records, which may be committed
	}
	if !later.Complete || later.Rank >= c.Rank {
		return false
	}
	// A high watermark beyond the end of later shows that later is a restored copy.
	return c.Overwrites(later.Log) || (c.MayOverwrite(later.Log) && c.HighWatermark <= later.LEO)
}

// endsInDamage reports whether a complete replica has damaged records beyond its reported End.
func (c Claim) endsInDamage() bool { return c.State.Has(Damaged) && !c.State.Has(Whole) }
