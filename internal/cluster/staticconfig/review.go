package staticconfig

import (
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Review checks one node's file against the other nodes' in its copy of the metadata, which is empty
// before the first start. It warns of each key for the other role, unless that role is known to have
// the same value, or the value is the default. Those keys get a note.
func Review(img *metadata.Image, cfg *config.Config) (warnings, notes []string) {
	own := File{Node: cfg.Node.ID, IsBroker: cfg.Node.IsBroker, IsController: cfg.Node.IsController, Settings: cfg.Shared()}
	others := Files(img, func(id protocol.NodeID) bool {
		_, registered := img.Controller(id)
		return registered
	})
	for _, key := range slices.Sorted(maps.Keys(own.Settings)) {
		c := newComparison(img, key)
		// Nodes with this one's roles are left out, because a change reaches their files one by one.
		readers := slices.DeleteFunc(slices.Clone(others), func(f File) bool {
			return f.Node == own.Node || !c.isReadBy(f) || (f.IsBroker == own.IsBroker && f.IsController == own.IsController)
		})
		mismatch := c.mismatch(append(readers, own))
		switch {
		case c.isOverridden(): // config.Config.Overridden reports it
		case mismatch != "":
			warnings = append(warnings, mismatch)
		case c.role == config.AllNodes && len(readers) == 0 && own.IsBroker != own.IsController:
			notes = append(notes, key+" must be in the files of both the brokers and the controllers")
		case c.isReadBy(own):
		case len(readers) > 0 || c.valueIn(own) == c.stored.Value:
			notes = append(notes, fmt.Sprintf("%s is in this file, but %s", key, c.whoReads()))
		default:
			warnings = append(warnings, fmt.Sprintf("%s is in this file, but %s; %s", key, c.whoReads(), c.remedy()))
		}
	}
	return warnings, notes
}
