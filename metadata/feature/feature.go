package feature

// Feature names.
const (
	MetadataVersion = "metadata.version"
	KRaftVersion    = "kraft.version"
	ELR             = "eligible.leader.replicas.version"
	Group           = "group.version"
	Share           = "share.version"
	Streams         = "streams.version"
	Transaction     = "transaction.version"
)

// Remote is klamm's own feature, which the controller finalizes with the first tiered topic. All
// and Find omit it, because it is never a default and its record needs a store ID.
const Remote = "klamm.remote.version"

// RemoteMax is the highest level of Remote that this build supports.
const RemoteMax = 1

// StaticBackup is in the registration of a broker whose static configuration turns the backup on,
// which a controller cannot otherwise know. It has only level 0, so it is never finalized.
const StaticBackup = "klamm.backup.static"

// Feature is one feature with the levels that this build supports.
type Feature struct {
	Name     string
	Min, Max int16
	// since[n] is the first metadata.version at which level n+1 is a default. The highest such
	// level is the default.
	since []Level
	// needs[n] is the metadata.version that level n+1 requires, or 0.
	needs []Level
}

// all is sorted by name.
var all = []Feature{
	{Name: ELR, Max: 1, since: []Level{26}, needs: []Level{23}},
	{Name: Group, Max: 1, since: []Level{22}},
	{Name: KRaftVersion, Max: 1, since: []Level{21}},
	{Name: MetadataVersion, Min: int16(Oldest), Max: int16(Latest)},
	{Name: Share, Max: 2, since: []Level{28, 31}},
	{Name: Streams, Max: 1, since: []Level{29}},
	{Name: Transaction, Max: 2, since: []Level{24, 24}},
}

// All returns the features, sorted by name. The caller must not modify the result.
func All() []Feature { return all }

// Find returns a feature.
func Find(name string) (Feature, bool) {
	for _, f := range all {
		if f.Name == name {
			return f, true
		}
	}
	return Feature{}, false
}

// Default returns the feature's level in a cluster that is formatted with a release.
func (f Feature) Default(at Level) int16 {
	if f.Name == MetadataVersion {
		return int16(at)
	}
	level := int16(0)
	for i, since := range f.since {
		if at >= since {
			level = int16(i + 1)
		}
	}
	return level
}

// Needs returns the metadata.version that a level of the feature requires, because older nodes
// would not know its records. It returns 0 if there is no requirement.
func (f Feature) Needs(level int16) Level {
	if level < 1 || int(level) > len(f.needs) {
		return 0
	}
	return f.needs[level-1]
}
