package metadata

// Counts holds the cluster's sizes, for metrics.
type Counts struct {
	Active, Fenced     int // brokers
	Topics, Partitions int
	Offline            int // partitions without a leader
	Imbalanced         int // partitions whose preferred replica is not the leader, including offline ones
}

// Count visits every broker and partition.
func (img *Image) Count() Counts {
	c := Counts{Topics: img.NumTopics()}
	for b := range img.Brokers() {
		if b.Fenced {
			c.Fenced++
		} else {
			c.Active++
		}
	}
	for t := range img.Topics() {
		for p := range t.Partitions() {
			c.Partitions++
			if p.Leader < 0 {
				c.Offline++
			}
			if len(p.Replicas) > 0 && p.Leader != p.Replicas[0] {
				c.Imbalanced++
			}
		}
	}
	return c
}
