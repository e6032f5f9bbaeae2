package staticconfig

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const (
	minISRKey  = "min.insync.replicas"
	sessionKey = "broker.session.timeout.ms"
)

// Mismatches returns a message for each key that does not have the effect that some file asks for.
// One file for all roles causes none, and brokers may differ from each other in their own keys.
func Mismatches(img *metadata.Image, files []File) (found []string) {
	keys := make(map[string]bool)
	for _, f := range files {
		for key := range f.Settings {
			keys[key] = true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if text := newComparison(img, key).mismatch(files); text != "" {
			found = append(found, text)
		}
	}
	return found
}

// comparison compares the values of one key.
type comparison struct {
	key  string
	role config.Role
	// stored is the dynamic config for all brokers that overrides the files, or the default.
	stored config.Setting
}

func newComparison(img *metadata.Image, key string) comparison {
	layers := config.Layers{BrokerDefault: img.ConfigsOf(metadata.Resource{Type: metadata.ResourceBroker})}
	c := comparison{key: key, role: config.RoleOf(key), stored: layers.Effective(key)}
	// Without eligible leader replicas the controllers store no minimum, and each broker applies its own.
	if key == minISRKey && img.Offset() >= 0 && !c.isOverridden() {
		c.role = config.Brokers
	}
	return c
}

func (c comparison) isOverridden() bool { return c.stored.Source == config.FromBrokerDefault }

func (c comparison) isReadBy(f File) bool {
	return (c.role != config.Brokers || f.IsBroker) && (c.role != config.Controllers || f.IsController)
}

func (c comparison) valueIn(f File) string {
	return config.Layers{Static: config.FromMap(f.Settings)}.Effective(c.key).Value
}

// mismatch returns "" if there is none.
func (c comparison) mismatch(files []File) string {
	if c.isOverridden() {
		return c.lowerMinISR(files)
	}
	readers, others := make(nodesByValue), make(nodesByValue)
	for _, f := range files {
		_, isSet := f.Settings[c.key]
		if c.isReadBy(f) {
			readers.add(c.valueIn(f), f.Node)
		} else if isSet {
			others.add(c.valueIn(f), f.Node)
		}
	}
	switch {
	case c.role == config.AllNodes && len(readers) > 1:
		return fmt.Sprintf("%s is %s, but brokers and controllers each apply their own value; give all nodes the same one", c.key, c.describe(readers))
	case c.role == config.Controllers && len(readers) > 1:
		return fmt.Sprintf("%s is %s, so it changes with the active controller; give all controllers the same value", c.key, c.describe(readers))
	case readers.differFrom(others):
		return fmt.Sprintf("%s is %s, but %s, and it is %s; %s", c.key, c.describe(others), c.whoReads(), c.describe(readers), c.remedy())
	}
	return ""
}

// lowerMinISR reports the files that ask for more in-sync replicas than the stored minimum. Other
// dynamic configs are an operator's choice, but the controllers store this one at the first start.
func (c comparison) lowerMinISR(files []File) string {
	if c.key != minISRKey {
		return ""
	}
	stored, _ := strconv.Atoi(c.stored.Value)
	higher, highest := make(nodesByValue), 0
	for _, f := range files {
		if wanted, _ := strconv.Atoi(c.valueIn(f)); wanted > stored {
			higher.add(c.valueIn(f), f.Node)
			highest = max(highest, wanted)
		}
	}
	if len(higher) == 0 {
		return ""
	}
	return fmt.Sprintf("%s is %s, but the cluster applies the stored value %d; run klamm config set brokers %[1]s=%[4]d, or remove the key from the files",
		c.key, c.describe(higher), stored, highest)
}

func (c comparison) whoReads() string {
	switch {
	case c.role == config.Brokers:
		return "only brokers read it"
	case c.key == "num.partitions" || c.key == "default.replication.factor":
		return "a broker's value applies only to the topics that it creates automatically"
	case c.key == sessionKey:
		return "on a broker it only turns off early fencing, while the controllers decide the timeout"
	case c.key == minISRKey:
		return "a new cluster takes it from the controllers"
	}
	return "the controllers decide it"
}

func (c comparison) remedy() string {
	switch {
	case c.key == sessionKey:
		return "give the controllers and these brokers the same value"
	case config.RetentionKey(c.key) != "":
		return "remove it from the files of the controllers; in those of the brokers, a shorter retention would delete records at once"
	case c.role == config.Brokers:
		return "set it in the files of all brokers, or remove it from those of the controllers"
	}
	return "set it in the files of all controllers, or remove it from those of the brokers"
}

// maxNamed bounds the values, and the nodes for each, that a message names.
const maxNamed = 5

// describe returns a text such as "1 on node [3] and 3 on nodes [1 2]".
func (c comparison) describe(nodes nodesByValue) string {
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(nodes)) {
		noun := "node"
		if len(nodes[value]) > 1 {
			noun = "nodes"
		}
		parts = append(parts, fmt.Sprintf("%.100s on %s [%s]", c.format(value), noun, joinFirst(nodes[value], " ")))
	}
	return joinFirst(parts, " and ")
}

// format shows the unit if the value was converted, as from hours to milliseconds.
func (c comparison) format(value string) string {
	if ms, err := strconv.ParseInt(value, 10, 64); err == nil && ms > 0 && c.stored.Name != c.key {
		return grammar.FormatMs(ms)
	}
	return cmp.Or(value, "not set")
}

func joinFirst(items []string, separator string) string {
	if len(items) > maxNamed {
		items = append(items[:maxNamed:maxNamed], "...")
	}
	return strings.Join(items, separator)
}

// nodesByValue holds the IDs of the nodes that have each value.
type nodesByValue map[string][]string

func (n nodesByValue) add(value string, node protocol.NodeID) {
	n[value] = append(n[value], strconv.Itoa(int(node)))
}

// differFrom reports whether any of the nodes has another value than any of the others.
func (n nodesByValue) differFrom(others nodesByValue) bool {
	for value := range others {
		if len(n) > 1 || (len(n) == 1 && n[value] == nil) {
			return true
		}
	}
	return false
}
