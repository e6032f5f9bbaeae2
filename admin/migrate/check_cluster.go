package migrate

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/unsupported"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// CheckCluster checks a running cluster, as far as the client's principal may see it.
func CheckCluster(ctx context.Context, c *admin.Client) (*Report, error) {
	health, err := c.Health(ctx)
	if err != nil {
		return nil, err
	}
	r := newReport()
	for _, text := range health.Problems {
		addf(&r.Blockers, "the cluster is not healthy: %s", text)
	}
	for _, p := range health.Details {
		if p.Kind == problem.ConfigIgnored {
			addf(&r.Warnings, "%s", p.Message)
		}
	}
	r.Unchecked = append(r.Unchecked, health.Skipped...)
	if health.Reassigning > 0 {
		addf(&r.Warnings, "%d partitions are being reassigned, which pauses while their brokers are stopped", health.Reassigning)
	}
	features, err := c.Features(ctx)
	if err != nil {
		return nil, err
	}
	tieredByKlamm := false
	for _, f := range features {
		tieredByKlamm = tieredByKlamm || (f.Name == feature.Remote && f.Level > 0)
		r.checkFeature(f.Name, f.Level)
	}
	tiered, err := r.checkBrokers(ctx, c, health.Brokers)
	if err == nil {
		err = r.checkTopics(ctx, c, tiered && !tieredByKlamm)
	}
	if err != nil {
		return nil, err
	}
	addf(&r.Unchecked, "the controllers' configuration, key stores, JAAS files, config providers, invalid or read-only stored configs and other hidden settings: run klamm storage migrate check FILE on every node")
	addf(&r.Unchecked, "topics that this principal may not describe")
	addf(&r.Unchecked, "whether clients or monitoring depend on JMX, client metrics (KIP-714) or two-phase commit (KIP-939)")
	r.planCluster(health)
	return r, nil
}

func (r *Report) planCluster(health *admin.Health) {
	if health.Quorum == nil {
		addf(&r.Unchecked, "the steps, which depend on the quorum: see docs/operate/migration.md")
		return
	}
	var brokers, voters []protocol.NodeID
	for _, v := range health.Quorum.Voters {
		voters = append(voters, protocol.NodeID(v.Node))
	}
	slices.Sort(voters)
	for _, b := range health.Brokers {
		if !slices.Contains(voters, protocol.NodeID(b.ID)) {
			brokers = append(brokers, protocol.NodeID(b.ID))
		}
	}
	addf(&r.Steps, "On every node: klamm storage migrate check FILE, where FILE is its server.properties.")
	for _, id := range brokers {
		r.addBrokerStep(id)
	}
	r.addControllerSteps("the controllers "+offline.JoinIDs(voters, ", "), len(brokers) < len(health.Brokers))
}

// checkBrokers reports each finding once, with its brokers. It returns whether topics may be tiered.
func (r *Report) checkBrokers(ctx context.Context, c *admin.Client, brokers []admin.Broker) (tiered bool, _ error) {
	blockers, warnings := make(map[string][]protocol.NodeID), make(map[string][]protocol.NodeID)
	for _, b := range brokers {
		if b.Fenced {
			continue // a blocker already
		}
		entries, unapplied, err := c.BrokerConfigs(ctx, b.ID)
		if errors.Is(err, protocol.ErrClusterAuthorizationFailed) {
			addf(&r.Unchecked, "the configuration of %v", err)
			tiered = true
			continue
		} else if err != nil {
			return false, err
		}
		tiered = tiered || isTrue(entries, "remote.log.storage.system.enable")
		found := checkBrokerConfigs(entries)
		found.addUnapplied(unapplied)
		for _, text := range found.Blockers {
			blockers[text] = append(blockers[text], protocol.NodeID(b.ID))
		}
		for _, text := range found.Warnings {
			warnings[text] = append(warnings[text], protocol.NodeID(b.ID))
		}
	}
	for list, found := range map[*[]string]map[string][]protocol.NodeID{&r.Blockers: blockers, &r.Warnings: warnings} {
		for _, text := range slices.Sorted(maps.Keys(found)) {
			addf(list, "broker %s: %s", offline.JoinIDs(found[text], ", "), text)
		}
	}
	return tiered, nil
}

// addUnapplied reports the stored configs that Kafka has rejected. klamm would apply the valid ones among them.
func (r *Report) addUnapplied(configs []admin.ConfigChange) {
	for _, c := range configs {
		if config.RetentionKey(c.Name) == "" {
			addf(&r.Warnings, "the stored config %s is not in effect; Kafka's log says why it has rejected the update", c.Name)
			continue
		}
		addf(&r.Blockers, "the stored config %s is not in effect, and could delete records under klamm. Set the value that you want with "+
			"klamm config set --bootstrap-controller HOST:PORT, and only then correct the config for which Kafka has rejected the update", c.Name)
	}
}

func isTrue(entries []admin.ConfigEntry, name string) bool {
	return slices.ContainsFunc(entries, func(e admin.ConfigEntry) bool { return e.Name == name && e.Value != nil && *e.Value == "true" })
}

// checkBrokerConfigs judges the configs that a broker describes as klamm would at its start.
func checkBrokerConfigs(entries []admin.ConfigEntry) *Report {
	r, static, dynamic := newReport(), make(map[string]string), make(map[string]string)
	for _, e := range entries {
		switch {
		case e.IsDefault() || e.Value == nil || strings.HasPrefix(e.Name, "config.providers"):
		case e.Source == kmsg.ConfigSourceStaticBrokerConfig.String():
			static[e.Name] = *e.Value
		default:
			dynamic[e.Name] = *e.Value
		}
	}
	for name, value := range dynamic {
		// A dynamic value hides the static one, which other keys may depend on.
		if config.SupportOf(name).Status == config.Honoured {
			static[name] = value
		} else if support := config.DynamicSupport(name, value, config.Layers{Static: config.FromMap(static)}); support.Status == config.Guard {
			addf(&r.Blockers, "dynamic config %s: %s; delete it with klamm config%s", name, support.Reason, config.PluginAdvice(value))
		} else if support.Status == config.Unsupported {
			addf(&r.Warnings, "dynamic config %s: ignored: %s%s", name, support.Reason, config.PluginAdvice(value))
		}
	}
	r.checkZooKeeper(static)
	var props []properties.Property
	for name, value := range static {
		// Parse does not load the SASL settings, in which a broker hides the secrets.
		if advice := config.PluginAdvice(value); advice != "" && strings.HasSuffix(name, ".callback.handler.class") {
			addf(&r.Blockers, "%s: klamm cannot load Java classes%s", name, advice)
		}
		props = append(props, properties.Property{Key: name, Value: value, Line: 1})
	}
	// The messages begin with a file and a line, which a broker does not describe.
	const file = "broker"
	unplaced := strings.NewReplacer(file+":1: ", "", file+": ", "").Replace
	cfg, err := config.Parse(file, props)
	if guards, ok := errors.AsType[*config.GuardError](err); ok {
		cfg = guards.Config
	}
	if err != nil {
		r.Blockers = append(r.Blockers, strings.Split(unplaced(err.Error()), "\n")...)
	}
	if cfg != nil {
		for _, w := range cfg.Warnings {
			// Other warnings may be caused by the values that a broker hides.
			if config.SupportOf(w.Key).Status != config.Honoured {
				r.Warnings = append(r.Warnings, unplaced(w.Text))
			}
		}
	}
	return r
}

func (r *Report) checkTopics(ctx context.Context, c *admin.Client, mayBeTiered bool) error {
	topics, err := c.Topics(ctx)
	if err != nil {
		return err
	}
	fragile := unsupported.Use{Feature: "topics with fewer than three replicas", Effect: "they may be unavailable while a broker restarts; klamm cluster can-stop names the partitions"}
	tiered := unsupported.Use{Feature: "tiered storage", Effect: "records that exist only in remote storage cannot be read. " + leaveTieredStorage}
	hidden := unsupported.Use{Feature: "tiered storage", Effect: "this principal may not describe the configs of these topics"}
	for _, t := range topics {
		if t.ReplicationFactor < 3 {
			fragile.Objects = append(fragile.Objects, t.Name)
		}
		if !mayBeTiered {
			continue
		}
		switch entries, err := c.Configs(ctx, admin.TopicResource(t.Name)); {
		case errors.Is(err, protocol.ErrTopicAuthorizationFailed):
			hidden.Objects = append(hidden.Objects, t.Name)
		case err != nil && !errors.Is(err, protocol.ErrUnknownTopicOrPartition):
			return err
		case isTrue(entries, "remote.storage.enable"):
			tiered.Objects = append(tiered.Objects, t.Name)
		}
	}
	for list, use := range map[*[]string]unsupported.Use{&r.Warnings: fragile, &r.Blockers: tiered, &r.Unchecked: hidden} {
		if len(use.Objects) > 0 {
			addf(list, "%s", use)
		}
	}
	return nil
}
