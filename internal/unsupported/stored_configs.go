package unsupported

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// AppliesTo reports whether a broker reads the configs of a resource.
func AppliesTo(broker protocol.NodeID, res metadata.Resource) bool {
	return res.Type != metadata.ResourceBroker || res.Name == "" || res.Name == strconv.Itoa(int(broker))
}

// ResourceArgument returns a broker, topic or group resource as klamm config takes it.
func ResourceArgument(res metadata.Resource) string {
	switch {
	case res.Type == metadata.ResourceTopic:
		return "topics/" + res.Name
	case res.Type == metadata.ResourceGroup:
		return "groups/" + res.Name
	case res.Name == "":
		return "brokers"
	}
	return "brokers/" + res.Name
}

// Remedy says what to do about an invalid or read-only config.
func Remedy(res metadata.Resource, name string) string {
	argument, key := ResourceArgument(res), config.RetentionKey(name)
	unset := fmt.Sprintf("run klamm config unset %.300s %.200s", argument, name)
	const caution = "brokers of earlier releases may keep records because of it, so "
	switch {
	case res.Type == metadata.ResourceBroker && name == "min.insync.replicas" && res.Name == "":
		return "run klamm config set brokers min.insync.replicas=VALUE" // eligible leader replicas need a value
	case res.Type != metadata.ResourceBroker:
		return unset
	case key == "":
		return unset + "; if some brokers run Kafka, first run klamm storage migrate check, because they may then apply other stored configs"
	case config.DynamicMode(key) == config.ReadOnly:
		return caution + "first put the value that you want into the files of all brokers and restart them, and then " + unset
	case key == name:
		return fmt.Sprintf("%sreplace it with klamm config set %s %s=VALUE", caution, argument, key)
	}
	return fmt.Sprintf("%sfirst run klamm config set %s %s=VALUE, and then %s", caution, argument, key, unset)
}

// ignoredConfigs returns the stored configs that this node cannot apply.
func ignoredConfigs(img *metadata.Image, cfg *config.Config) (uses []Use) {
	const feature = "invalid or read-only configs"
	ignored := Use{Feature: feature, Effect: "stored, but without effect; once no other finding is about a retention, correct them with klamm config set, or remove them with klamm config unset"}
	for res := range img.ConfigResources() {
		if !AppliesTo(cfg.Node.ID, res) {
			continue
		}
		for name := range img.IgnoredConfigs(res) {
			object := name + " of " + ResourceArgument(res)
			if config.RetentionKey(name) == "" {
				ignored.Objects = append(ignored.Objects, object)
			} else {
				uses = append(uses, Use{Feature: feature, Objects: []string{object}, Effect: "this release ignores it, but " + Remedy(res, name)})
			}
		}
	}
	if cfg.Node.IsBroker {
		for _, c := range img.Layers(cfg.Node.ID, config.FromMap(cfg.Static)).StoredConflicts() {
			ignored.Objects = append(ignored.Objects, c.Key)
		}
	}
	return append(uses, ignored)
}

// retentionCuts returns a guard for each ignored config that may have kept records until this start.
// The directories do not show which release has used them last, so the guard lasts as long as the config.
func retentionCuts(img *metadata.Image, cfg *config.Config) (uses []Use) {
	if !cfg.Node.IsBroker {
		return nil
	}
	layers := img.Layers(cfg.Node.ID, config.FromMap(cfg.Static))
	for _, cut := range config.RetentionCuts(layers) {
		if slices.Contains(cfg.Startup.AllowUnsupported, cut.Stored.Name) {
			continue
		}
		res := metadata.Resource{Type: metadata.ResourceBroker}
		if cut.Stored.Source == config.FromBroker {
			res.Name = strconv.Itoa(int(cfg.Node.ID))
		}
		var ways []string
		if res.CheckConfig(cut.Key, cut.Before) == nil {
			ways = append(ways, fmt.Sprintf("run klamm config set %s %s=%s --bootstrap-controller HOST:PORT", ResourceArgument(res), cut.Key, cut.Before))
		}
		if len(ways) == 0 || layers.Effective(cut.Key).Source != config.FromBrokerDefault {
			ways = append(ways, fmt.Sprintf("put %s=%s into the files of all brokers", cut.Key, cut.Before))
		}
		uses = append(uses, Use{
			Feature: "invalid or read-only config", Objects: []string{cut.Stored.Name}, Guard: true,
			Effect: fmt.Sprintf("it is ignored, so %s is %q, but it may have been %q before this release, and a start could delete records. To keep them, %s. "+
				"To accept the change, run klamm config unset %s %s --bootstrap-controller HOST:PORT, or list that key in klamm.allow.unsupported",
				cut.Key, cut.After, cut.Before, strings.Join(ways, ", or "), ResourceArgument(res), cut.Stored.Name),
		})
	}
	return uses
}
