package storage

import "math"

// emptiestLocked returns the online directory with the fewest logs. It returns a crowded, full or
// cordoned one only if there is no other, because the controller has already assigned the replica.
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
	mostFree := s.mostFreeBytes()
	weight := func(d *Dir) int64 {
		count := int64(s.logCounts[d])
		if d.isCrowded(mostFree) {
			count += math.MaxInt32
		}
		if d.Full() {
			count += 2 * math.MaxInt32
		}
		if d.Cordoned() {
			count += 4 * math.MaxInt32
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

func (d *Dir) takesNewLogs() bool { return d.Err() == nil && !d.Cordoned() && !d.Full() }

// mostFreeBytes returns the largest free space of a directory that takes new logs.
func (s *Store) mostFreeBytes() (most int64) {
	for _, d := range s.dirs {
		if d.takesNewLogs() {
			most = max(most, d.space.free.Load())
		}
	}
	return most
}

// isCrowded reports whether the volume is more than half full while another has over twice its free
// space. Smaller differences do not count: a new log is empty, so the directory with the most free
// space would get all partitions of a new topic.
func (d *Dir) isCrowded(mostFree int64) bool {
	total := d.space.total.Load()
	return total > 0 && d.space.free.Load() < min(total, mostFree)/2
}
