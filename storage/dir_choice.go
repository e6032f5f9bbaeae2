package storage

import "math"

// emptiestLocked returns the online directory with the fewest logs. It returns a full or cordoned
// one only if there is no other, because the controller has already assigned the replica.
func (s *Store) emptiestLocked() *Dir {
	if s.logCounts == nil {
		s.logCounts = map[*Dir]int{}
		for _, l := range s.logs {
			s.logCounts[l.owner]++
		}
		for _, l := range s.futures {
			s.logCounts[l.owner]++
		}
	}
	weight := func(d *Dir) int64 {
		count := int64(s.logCounts[d])
		if d.Full() {
			count += math.MaxInt32
		}
		if d.Cordoned() {
			count += 2 * math.MaxInt32
		}
		return count
	}
	var best *Dir
	for _, d := range s.dirs {
		if d.Err() == nil && (best == nil || weight(d) < weight(best)) {
			best = d
		}
	}
	return best
}
