// Package unsupported finds the features that a node's data uses and klamm lacks,
// so that the start and "klamm storage info" can name them.
package unsupported

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
)

// Use is one unsupported feature in use.
type Use struct {
	Feature string `json:"feature"`
	// Effect says what happens under klamm.
	Effect string `json:"effect"`
	// Objects name the topics or other resources concerned.
	Objects []string `json:"objects"`
	// Guard is set if a broker refuses to start because of the use.
	Guard bool `json:"-"`
	// LosesData is set if records become unreadable under klamm.
	LosesData bool `json:"-"`
}

// String describes the use in one line, with the first few objects.
func (u Use) String() string {
	return fmt.Sprintf("%s (%s): %s", u.Feature, grammar.Some(u.Objects), u.Effect)
}

// found drops the uses without objects, and sorts the objects of the others.
func found(uses ...Use) []Use {
	for i := range uses {
		slices.Sort(uses[i].Objects)
		uses[i].Objects = slices.Compact(uses[i].Objects)
	}
	return slices.DeleteFunc(uses, func(u Use) bool { return len(u.Objects) == 0 })
}

// InMetadata returns the uses that the cluster's metadata shows.
func InMetadata(img *metadata.Image, cfg *config.Config) []Use {
	return found(slices.Concat(security(img, cfg), topics(img), clientMetrics(img), brokerConfigs(img, cfg), ignoredConfigs(img, cfg), retentionCuts(img, cfg))...)
}

// MayChange reports whether a delta, which has led to img, can add or remove a use. It lets a caller
// skip InMetadata, which reads the configs of all topics, after an ordinary change of one.
func MayChange(delta *metadata.Delta, img *metadata.Image) bool {
	base := delta.Base()
	for res := range delta.ChangedConfigs() {
		if res.Type == metadata.ResourceBroker || res.Type == metadata.ResourceClientMetrics {
			return true
		}
		tieringChanged := res.Type == metadata.ResourceTopic && base.IsTiered(res.Name) != img.IsTiered(res.Name)
		if tieringChanged || hasIgnoredConfigs(base, res) || hasIgnoredConfigs(img, res) {
			return true
		}
	}
	return hasACLs(base) != hasACLs(img)
}

func hasIgnoredConfigs(img *metadata.Image, res metadata.Resource) bool {
	for range img.IgnoredConfigs(res) {
		return true
	}
	return false
}

func hasACLs(img *metadata.Image) bool {
	for range img.ACLs() {
		return true
	}
	return false
}

func security(img *metadata.Image, cfg *config.Config) []Use {
	if cfg.Authorization.Enabled {
		return nil
	}
	acls := Use{Feature: "ACLs", Effect: "not enforced, because authorizer.class.name is not the StandardAuthorizer; every client has full access"}
	for acl := range img.ACLs() {
		acls.Objects = append(acls.Objects, acl.ResourceName)
	}
	return []Use{acls}
}

// topics returns the topics that Kafka has tiered. There are none while klamm's own store is active.
func topics(img *metadata.Image) []Use {
	if _, active := img.RemoteStore(); active {
		return nil
	}
	if level, _ := img.Feature(feature.Remote); level > 0 {
		return []Use{{
			Feature: "feature without its store ID", Objects: []string{feature.Remote}, Guard: true,
			Effect: "Kafka or an older release has written a metadata snapshot without the ID. Let the node fetch the metadata again, as docs/operate/runbook.md#a-lost-metadata-log describes",
		}}
	}
	tiered := Use{Feature: "tiered storage", LosesData: true, Effect: "records that exist only in remote storage cannot be read, so a klamm broker keeps its replicas of these topics offline"}
	tiered.Objects = slices.Collect(img.TieredTopics())
	return []Use{tiered}
}

// isTiered reports whether a topic may have remote segments. Kafka switches remote.storage.enable
// off only while deleting them. With remote.log.copy.disable they remain, and so does the key.
func isTiered(topic config.Layers) bool {
	remote, _ := config.TopicKey("remote.storage.enable")
	return remote.Normalize(remote.Resolve(topic).Value) == "true"
}

// CheckTopic returns why a broker must not serve a topic, or nil. It applies while
// klamm.remote.version is not active, so that only Kafka can have tiered the topic. As its leader, the
// broker would report its local log start offset, and Kafka would delete the remote segments below it.
func CheckTopic(name string, topic config.Layers) error {
	if !isTiered(topic) {
		return nil
	}
	return fmt.Errorf("topic %s uses tiered storage (remote.storage.enable) from Kafka, which klamm cannot read, and serving it would delete its remote segments. "+
		"Move its replicas to Kafka brokers, or give up the remote records as docs/reference/migration.md#tiered-topics describes", name)
}

func clientMetrics(img *metadata.Image) []Use {
	metrics := Use{Feature: "client metrics subscriptions", Effect: "stored, but client metrics are not collected"}
	for res := range img.ConfigResources() {
		if res.Type == metadata.ResourceClientMetrics {
			metrics.Objects = append(metrics.Objects, res.Name)
		}
	}
	return []Use{metrics}
}

// brokerConfigs returns the dynamic configs of this broker that have no effect.
func brokerConfigs(img *metadata.Image, cfg *config.Config) []Use {
	if !cfg.Node.IsBroker {
		return nil
	}
	layers := img.Layers(cfg.Node.ID, config.FromMap(cfg.Static))
	var uses []Use
	ignored := Use{Feature: "dynamic broker configs", Effect: "stored, but without effect; see docs/reference/configs.md"}
	for _, name := range []string{"", strconv.Itoa(int(cfg.Node.ID))} {
		for key, value := range img.Configs(metadata.Resource{Type: metadata.ResourceBroker, Name: name}) {
			switch support := config.DynamicSupport(key, value, layers); support.Status {
			case config.Guard:
				uses = append(uses, Use{
					Feature: "dynamic broker config", Objects: []string{key}, Guard: true,
					Effect: support.Reason + ". The broker starts only if klamm.allow.unsupported lists " + key + ", or after klamm config unset has deleted the config; " +
						"pass --bootstrap-controller if no broker runs",
				})
			case config.Unsupported, config.Unknown:
				if config.CheckDynamic(key, value, name != "") == nil { // ignoredConfigs lists the others
					ignored.Objects = append(ignored.Objects, key)
				}
			}
		}
	}
	return append(uses, ignored)
}
