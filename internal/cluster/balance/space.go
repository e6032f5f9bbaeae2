package balance

import (
	"slices"

	"github.com/klamm/klamm/storage"
)

// Disk is a log directory and its volume.
type Disk struct {
	Path                  string
	TotalBytes, FreeBytes int64 // not positive if they are unknown
	Logs                  int
	Device                uint64 // 0 if it is unknown
}

// SharesVolume reports whether two log directories use the same free space. Project quotas can divide a
// device, so their sizes must agree too. The tolerance allows for writes between the two measurements.
func (d Disk) SharesVolume(other Disk) bool {
	if d.Device == 0 || d.Device != other.Device || d.TotalBytes != other.TotalBytes {
		return false
	}
	return max(d.FreeBytes-other.FreeBytes, other.FreeBytes-d.FreeBytes) <= d.TotalBytes/100
}

// take subtracts bytes from the free space of a directory, and of the others on its volume.
func take(disks []Disk, from Disk, bytes int64) {
	for i, d := range disks {
		if d.Path == from.Path || d.SharesVolume(from) {
			disks[i].FreeBytes -= bytes
		}
	}
}

// ShortShare says that a volume is short of space if less than 1/ShortShare of it is free.
const ShortShare = 8

// UsableBytes returns how much the directory can take before its broker counts it as full.
func (d Disk) UsableBytes() int64 { return storage.UsableBytes(d.TotalBytes, d.FreeBytes) }

// ComfortableBytes returns how much the directory can take while 1/share of its volume stays free.
// It is negative if less is free already.
func (d Disk) ComfortableBytes(share int64) int64 { return d.FreeBytes - d.TotalBytes/share }

// exceeds reports whether a replica would leave less than 1/share of the volume free, and whether it would fill it.
func (d Disk) exceeds(bytes, share int64) (comfortable, usable bool) {
	if d.TotalBytes <= 0 {
		return false, false
	}
	usable = max(bytes, 1) > d.UsableBytes()
	return usable || bytes > d.ComfortableBytes(share), usable
}

// SpaceOf returns a broker's room, or nil if that is unknown. It is comfortable while 1/share
// of each volume is free.
func SpaceOf(disks []Disk, share int64) *Space {
	if len(disks) == 0 {
		return nil
	}
	space := Space{disks: slices.Clone(disks), share: share}
	for i, d := range disks {
		if d.TotalBytes <= 0 {
			return nil
		}
		if slices.ContainsFunc(disks[:i], d.SharesVolume) {
			continue
		}
		space.Comfortable += d.ComfortableBytes(share)
		space.Usable += d.UsableBytes()
	}
	return &space
}

// Exceeds reports whether a replica would leave the broker, or the directory that Place chooses,
// short of space, and whether it would fill either. otherBytes is the size of the broker's other
// new replicas. A nil Space takes anything.
func (s *Space) Exceeds(bytes, otherBytes int64) (comfortable, usable bool) {
	if s == nil {
		return false, false
	}
	if len(s.disks) > 0 {
		comfortable, usable = bestDisk(s.disks, bytes, s.share).exceeds(bytes, s.share)
	}
	return comfortable || bytes+otherBytes > s.Comfortable, usable || bytes+otherBytes > s.Usable
}

// bestDisk prefers a directory with room, and then the emptiest: by bytes for a large replica, and otherwise by logs.
func bestDisk(disks []Disk, bytes, share int64) *Disk {
	rank := func(d *Disk) [4]int64 {
		short, full := d.exceeds(bytes, share)
		isByLogs := bytes < negligibleBytes || d.TotalBytes <= 0
		return [...]int64{oneIf(full), oneIf(short), int64(d.Logs) * oneIf(isByLogs), -d.UsableBytes()}
	}
	best := &disks[0]
	for i := 1; i < len(disks); i++ {
		if a, b := rank(&disks[i]), rank(best); slices.Compare(a[:], b[:]) < 0 {
			best = &disks[i]
		}
	}
	return best
}

// Place takes the bytes that a replica has yet to copy from the free space of its directory, and returns
// the path of that directory. It chooses one if the path is empty, because the replica has no log yet.
func Place(disks []Disk, path string, bytes, share int64) string {
	if path == "" && len(disks) > 0 {
		best := bestDisk(disks, bytes, share)
		best.Logs++
		path = best.Path
	}
	if at := slices.IndexFunc(disks, func(d Disk) bool { return d.Path == path }); at >= 0 {
		take(disks, disks[at], bytes)
	}
	return path
}

// PlaceAll is Place for new replicas of descending sizes. If spreading them leaves no room for one, it packs
// them tightly instead. If that fails too, it returns only the paths before the replica that does not fit.
func PlaceAll(disks []Disk, sizes []int64, share int64) (paths []string) {
	before := slices.Clone(disks)
	paths = placeEach(disks, sizes, func(bytes int64) *Disk { return bestDisk(disks, bytes, share) })
	if len(paths) == len(sizes) {
		return paths
	}
	copy(disks, before)
	return placeEach(disks, sizes, func(bytes int64) *Disk { return tightestDisk(disks, bytes, share) })
}

// placeEach puts each replica into the chosen directory, until one does not fit.
func placeEach(disks []Disk, sizes []int64, choose func(bytes int64) *Disk) (paths []string) {
	for _, bytes := range sizes {
		d := choose(bytes)
		if bytes > d.UsableBytes() {
			break
		}
		d.Logs++
		take(disks, *d, bytes)
		paths = append(paths, d.Path)
	}
	return paths
}

// tightestDisk returns the fullest directory that has room for a large replica, and otherwise the bestDisk.
func tightestDisk(disks []Disk, bytes, share int64) *Disk {
	best := bestDisk(disks, bytes, share)
	for i, d := range disks {
		if bytes >= negligibleBytes && bytes <= d.UsableBytes() && d.UsableBytes() < best.UsableBytes() {
			best = &disks[i]
		}
	}
	return best
}
