package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Setting counts the backup's entries of one kind: group configs, users, quotas or ACLs.
type Setting struct {
	Kind string `json:"kind"`
	// Added are those that the cluster lacks. It keeps its own version of the Existing ones.
	Added    int `json:"added"`
	Existing int `json:"existing"`

	// refused describes the entries that the cluster would not accept.
	refused []string
	rules   []*record.AccessControlEntry // the added ACLs
	add     func(context.Context) error
}

// compareSettings finds what the cluster lacks now.
func (p *Plan) compareSettings(ctx context.Context) error {
	p.Settings = p.Settings[:0]
	for _, compare := range []func(context.Context) (Setting, error){p.compareGroupConfigs, p.compareUsers, p.compareQuotas, p.compareACLs} {
		s, err := compare(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Kind, err)
		}
		p.Settings = append(p.Settings, s)
	}
	return nil
}

func (p *Plan) planSettings(ctx context.Context) error {
	if !p.options.isWholeCluster() {
		p.omitf("ACLs, quotas, users and group configs, which only a restore without --topic adds")
		return nil
	}
	p.omitf("transactional IDs, producer IDs and group members; restart the clients")
	p.omitf("server.properties, feature levels, replica assignments, the internal topics' configs, and throttles that name brokers")
	if omitted := p.point.Metadata.Omitted; len(omitted) > 0 {
		p.omitf("secrets, which a backup does not hold: %s", grammar.Some(omitted))
	}
	for res := range p.image.ConfigResources() {
		switch res.Type {
		case metadata.ResourceBroker:
			p.omitf("dynamic configs of broker %s: %s", cmp.Or(res.Name, "<default>"), grammar.Some(slices.Sorted(maps.Keys(maps.Collect(p.image.Configs(res))))))
		case metadata.ResourceClientMetrics:
			p.omitf("the client metrics subscription %q", res.Name)
		}
	}
	err := p.compareSettings(ctx)
	for _, s := range p.Settings {
		if len(s.refused) > 0 {
			p.warnf("%s are left out: %s", s.Kind, grammar.Some(s.refused))
		}
	}
	return err
}

// warnOfLackingSettings is for a finished restore, whose topics may have come one by one. It must
// add nothing, because an operator may have deleted a user or an ACL since.
func (p *Plan) warnOfLackingSettings(ctx context.Context) {
	if !p.options.isWholeCluster() {
		return
	}
	probe := Plan{cluster: p.cluster, image: p.image, options: Options{SkipACLs: p.options.SkipACLs, ForceACLs: true}}
	if err := probe.compareSettings(ctx); err != nil {
		p.warnf("cannot compare the settings with the backup's: %v", err)
	}
	for _, s := range probe.Settings {
		if s.Added > 0 {
			p.warnf("the cluster lacks %d of the backup's %s, which a restore adds only while it loads a topic; klamm metadata show --config prints them", s.Added, s.Kind)
		}
	}
}

// addSettings compares again, because the cluster may have changed during a long load.
func (p *Plan) addSettings(ctx context.Context) error {
	if len(p.Settings) == 0 {
		return nil
	}
	err := p.compareSettings(ctx)
	for _, s := range p.Settings {
		if err == nil && s.Added > 0 {
			err = s.add(ctx)
		}
	}
	return err
}

func (p *Plan) compareGroupConfigs(ctx context.Context) (Setting, error) {
	var lacking []kmsg.IncrementalAlterConfigsRequestResource
	s := Setting{Kind: "group configs", add: func(ctx context.Context) error { return inChunks(ctx, p.cluster, lacking, p.cluster.alterConfigs) }}
	for res := range p.image.ConfigResources() {
		if res.Type != metadata.ResourceGroup {
			continue
		}
		has, err := p.cluster.groupConfigs(ctx, res.Name)
		if err != nil {
			return s, err
		}
		r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: res.Name}
		for name, value := range p.image.Configs(res) {
			if has[name] {
				s.Existing++
			} else {
				r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value})
			}
		}
		if len(r.Configs) == 0 {
			continue
		}
		// The brokers set bounds for group configs, which may be narrower than the source's.
		switch err := p.cluster.sendConfigs(ctx, true, r); {
		case protocol.CodeOf(err) == protocol.ErrInvalidConfig:
			s.refused = append(s.refused, err.Error())
		case err != nil:
			return s, err
		default:
			s.Added, lacking = s.Added+len(r.Configs), append(lacking, r)
		}
	}
	return s, nil
}

// groupConfigs returns the configs that are set for a group.
func (c Cluster) groupConfigs(ctx context.Context, group string) (map[string]bool, error) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}}}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	has := make(map[string]bool)
	for _, r := range resp.Resources {
		err = c.refused(r.ErrorCode, r.ErrorMessage, "group %q", group)
		for _, entry := range r.Configs {
			has[entry.Name] = entry.Source == kmsg.ConfigSourceGroupConfig
		}
	}
	return has, err
}

// credentials are those of one user.
type credentials = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion

// compareUsers adds no mechanism to an existing user, who would then have the old password too.
func (p *Plan) compareUsers(ctx context.Context) (Setting, error) {
	users := make(map[string]credentials)
	s := Setting{Kind: "users", add: func(ctx context.Context) error {
		return inChunks(ctx, p.cluster, slices.Collect(maps.Values(users)), p.cluster.addUsers)
	}}
	for c := range p.image.ScramCredentials() {
		u := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: c.Name, Mechanism: c.Mechanism, Iterations: c.Iterations, Salt: c.Salt}
		wire.ScramKeys.Set(&u.UnknownTags, slices.Concat(c.StoredKey, c.ServerKey))
		users[c.Name] = append(users[c.Name], u)
	}
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, p.cluster)
	if err != nil {
		return s, err
	}
	total := len(users)
	for _, r := range resp.Results {
		delete(users, r.User)
	}
	s.Added, s.Existing = len(users), total-len(users)
	return s, p.cluster.Refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
}

func (c Cluster) addUsers(ctx context.Context, users []credentials) error {
	resp, err := (&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: slices.Concat(users...)}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, c.refused(r.ErrorCode, r.ErrorMessage, "add user %q", r.User))
	}
	return err
}

func (p *Plan) compareQuotas(ctx context.Context) (Setting, error) {
	var lacking []kmsg.AlterClientQuotasRequestEntry
	s := Setting{Kind: "quotas", add: func(ctx context.Context) error { return inChunks(ctx, p.cluster, lacking, p.cluster.addQuotas) }}
	current, err := p.cluster.quotas(ctx)
	if err != nil {
		return s, err
	}
	for entity, quotas := range p.image.Quotas() {
		var entry kmsg.AlterClientQuotasRequestEntry
		wire.Restored.Set(&entry.UnknownTags, nil)
		for _, part := range entity {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: part.Type, Name: part.Name})
		}
		for _, q := range quotas {
			if _, has := current.Quota(entity, q.Key); has {
				s.Existing++
			} else {
				entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: q.Key, Value: q.Value})
			}
		}
		if len(entry.Ops) > 0 {
			s.Added, lacking = s.Added+len(entry.Ops), append(lacking, entry)
		}
	}
	return s, nil
}

// quotas returns an image with only the cluster's quotas.
func (c Cluster) quotas(ctx context.Context) (*metadata.Image, error) {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	delta, err := metadata.NewDelta(metadata.Empty()), c.Refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	for _, entry := range resp.Entries {
		var entity []record.QuotaEntity
		for _, part := range entry.Entity {
			entity = append(entity, record.QuotaEntity{Type: part.Type, Name: part.Name})
		}
		for _, v := range entry.Values {
			err = cmp.Or(err, delta.Replay(&record.ClientQuota{Entity: entity, Key: v.Key, Value: v.Value}))
		}
	}
	return delta.Apply(0, 0, 0), err
}

func (c Cluster) addQuotas(ctx context.Context, entries []kmsg.AlterClientQuotasRequestEntry) error {
	resp, err := (&kmsg.AlterClientQuotasRequest{Entries: entries}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, r := range resp.Entries {
		err = cmp.Or(err, c.refused(r.ErrorCode, r.ErrorMessage, "add a quota"))
	}
	return err
}
