package staticconfig

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// LoweredByELR describes how enabling eligible leader replicas would lower min.insync.replicas, or returns "". That step
// removes the dynamic configs of single brokers, and stores the active controller's value unless all brokers have one.
func LoweredByELR(img *metadata.Image) string {
	c := newComparison(img, minISRKey)
	stored, _ := strconv.Atoi(c.stored.Value)
	files := Files(img, func(id protocol.NodeID) bool {
		_, isController := img.Controller(id)
		return isController
	})
	// A controller that has not reported its file may have the default.
	if controllers := slices.DeleteFunc(slices.Clone(files), func(f File) bool { return !f.IsController }); len(controllers) > 0 && !c.isOverridden() {
		stored = math.MaxInt
		for _, f := range controllers {
			value, _ := strconv.Atoi(c.valueIn(f))
			stored = min(stored, value)
		}
	}
	higher, highest := make(nodesByValue), 0
	for b := range img.Brokers() {
		settings, _ := Of(b.Features)
		if value := int(img.Layers(b.ID, config.FromMap(settings)).BrokerInt(minISRKey)); value > stored {
			higher.add(strconv.Itoa(value), b.ID)
			highest = max(highest, value)
		}
	}
	if len(higher) == 0 {
		return ""
	}
	return fmt.Sprintf("%s is %s, but enabling eligible leader replicas lowers it to %d for all brokers; first run klamm config set brokers %[1]s=%[4]d",
		minISRKey, c.describe(higher), stored, highest)
}
