package clusterstate

import "unicode/utf16"

// CoordinatorPartition returns the partition of a coordinator's topic that has a key's state. It uses Java's
// hash of the text, so that all brokers of a mixed cluster agree.
func CoordinatorPartition(key string, partitions int) int32 {
	var hash int32
	for _, r := range key {
		if r >= 0x10000 {
			high, low := utf16.EncodeRune(r)
			hash = 31*hash + high
			r = low
		}
		hash = 31*hash + r
	}
	if hash == -1<<31 {
		hash = 0 // Utils.abs: it has no positive
	}
	return max(hash, -hash) % int32(partitions)
}
