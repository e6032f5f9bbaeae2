package unsupported

import (
	"fmt"
	"slices"
	"strconv"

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

// ignoredConfigs returns the stored configs that this node cannot apply.
func ignoredConfigs(img *metadata.Image, cfg *config.Config) []Use {
	ignored := Use{Feature: "invalid or read-only configs", Effect: "stored, but without effect; correct them with klamm config set, or remove them with klamm config unset"}
	for res := range img.ConfigResources() {
		if !AppliesTo(cfg.Node.ID, res) {
			continue
		}
		for name := range img.IgnoredConfigs(res) {
			ignored.Objects = append(ignored.Objects, name+" of "+ResourceArgument(res))
		}
	}
	if cfg.Node.IsBroker {
		for _, c := range img.Layers(cfg.Node.ID, config.FromMap(cfg.Static)).StoredConflicts() {
			ignored.Objects = append(ignored.Objects, c.Key)
		}
	}
	return []Use{ignored}
}

// retentionCuts returns a guard for each ignored config that may have kept records until this start.
// The directories do not show which release has used them last, so the guard lasts as long as the config.
func retentionCuts(img *metadata.Image, cfg *config.Config) (uses []Use) {
	if !cfg.Node.IsBroker {
		return nil
	}
	for _, cut := range config.RetentionCuts(img.Layers(cfg.Node.ID, config.FromMap(cfg.Static))) {
		if slices.Contains(cfg.Value("klamm.allow.unsupported").List, cut.Stored.Name) {
			continue
		}
		res := metadata.Resource{Type: metadata.ResourceBroker}
		if cut.Stored.Source == config.FromBroker {
			res.Name = strconv.Itoa(int(cfg.Node.ID))
		}
		keep := fmt.Sprintf("put %s=%s into this broker's file", cut.Key, cut.Before)
		if res.CheckConfig(cut.Key, cut.Before) == nil {
			keep = fmt.Sprintf("run klamm config set %s %s=%s, or put that value into this broker's file", ResourceArgument(res), cut.Key, cut.Before)
		}
		uses = append(uses, Use{
			Feature: "invalid or read-only config", Objects: []string{cut.Stored.Name}, Guard: true,
			Effect: fmt.Sprintf("it is ignored, so %s is %q, but it may have been %q before this release, and a start could delete records. To keep them, %s. "+
				"To accept the change, run klamm config unset %s %s, or list that key in klamm.allow.unsupported",
				cut.Key, cut.After, cut.Before, keep, ResourceArgument(res), cut.Stored.Name),
		})
	}
	return uses
}
