package balance

import "github.com/klamm/klamm/storage"

// Disk is the volume of a log directory that can get new replicas.
type Disk struct{ TotalBytes, FreeBytes int64 }

// ShortShare is the share of a volume, as its denominator, below which its free space is short.
const ShortShare = 8

// UsableBytes returns how much the directory can take before its broker counts it as full.
func (d Disk) UsableBytes() int64 { return storage.UsableBytes(d.TotalBytes, d.FreeBytes) }

// SpaceOf returns a broker's room after it has received pending bytes, or nil if that is unknown.
// It is comfortable while one share-th of each volume is free.
func SpaceOf(disks []Disk, share, pending int64) *Space {
	var space Space
	for _, d := range disks {
		if d.TotalBytes <= 0 {
			return nil
		}
		space.Comfortable += d.FreeBytes - d.TotalBytes/share
		space.Usable += d.UsableBytes()
	}
	if len(disks) == 0 {
		return nil
	}
	return &Space{Comfortable: space.Comfortable - pending, Usable: max(0, space.Usable-pending)}
}

// LargestReplica returns the size of the largest replica that one of the directories can take.
func LargestReplica(disks []Disk) (largest int64) {
	for _, d := range disks {
		largest = max(largest, d.UsableBytes())
	}
	return largest
}
