package policy

import (
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/wire"
)

// ReportCall asks the active controller, because no broker knows its file.
var ReportCall = wire.Call[wire.Empty, Report]{Route: wire.DescribePolicies}

// Report has the policies and the defaults that the active controller applies.
type Report struct {
	Settings Settings `json:"settings"`
	// Partitions and Replicas are those of a topic that is created without them.
	Partitions int `json:"partitions"`
	Replicas   int `json:"replicas"`
	// FileDefaults are the keys in the controller's file that give topic configs their defaults.
	// Only the commands of release bfd54c24 read them.
	FileDefaults map[string]string `json:"fileDefaults"`
}

// FileDefaults returns Report.FileDefaults for a file, which may be nil.
func FileDefaults(static config.Lookup) map[string]string {
	if static == nil {
		return nil
	}
	defaults := make(map[string]string)
	for _, key := range config.TopicKeys() {
		for _, synonym := range key.Synonyms {
			if value, isSet := static(synonym.Name); isSet {
				defaults[synonym.Name] = value
			}
		}
	}
	return defaults
}
