package restore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// AccessOptions say how to copy the ACLs of a running cluster. The fields are those of Options.
type AccessOptions struct {
	Authorization       config.Authorization
	SkipACLs, ForceACLs bool
}

// AccessPlan adds the ACLs and quotas of a running cluster, as a restore adds those of a backup.
type AccessPlan struct {
	Settings []Setting `json:"settings"`
	// ACLs describes the rules that will be added.
	ACLs     []string `json:"acls"`
	Warnings []string `json:"warnings"`
}

// NewAccessPlan compares the clusters. It changes nothing.
func NewAccessPlan(ctx context.Context, target, source Cluster, o AccessOptions) (*AccessPlan, error) {
	a := &AccessPlan{ACLs: []string{}, Warnings: []string{}}
	img, err := source.quotas(ctx)
	if _, refused := errors.AsType[protocol.Error](err); err != nil && (refused || !source.servesQuotas(ctx)) {
		img, a.Warnings = metadata.Empty(), append(a.Warnings, fmt.Sprintf("quotas are left out, because reading them needs DescribeConfigs on the source's cluster, and Kafka 2.6 or later: %v", err))
	} else if err != nil {
		return nil, fmt.Errorf("read the source's quotas: %w", err)
	}
	var rules map[acl]bool
	if !o.SkipACLs {
		rules, _, err = source.acls(ctx)
		if protocol.CodeOf(err) == protocol.ErrSecurityDisabled {
			a.Warnings = append(a.Warnings, "the source has no authorizer, and so no ACLs")
		} else if err != nil {
			return nil, fmt.Errorf("read the source's ACLs, which needs Describe on its cluster: %w", err)
		}
	}
	delta, count := metadata.NewDelta(img), 0
	for rule := range rules {
		r := &record.AccessControlEntry{
			Principal: rule.principal, Host: rule.host, ResourceName: rule.name, ResourceType: int8(rule.kind), PatternType: int8(rule.pattern),
			Operation: int8(rule.operation), PermissionType: int8(rule.permission),
		}
		count++
		binary.BigEndian.PutUint64(r.ACLID[:], uint64(count)) // an image needs distinct IDs
		if err := delta.Replay(r); err != nil {
			return nil, fmt.Errorf("the source's ACL %q: %w", auth.DescribeACL(r), err)
		}
	}
	p := &Plan{cluster: target, image: delta.Apply(0, 0, 0), options: Options{Authorization: o.Authorization, ForceACLs: o.ForceACLs}}
	for _, compare := range []func(context.Context) (Setting, error){p.compareQuotas, p.compareACLs} {
		s, err := compare(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.Kind, err)
		}
		a.Settings = append(a.Settings, s)
		if len(s.refused) > 0 {
			a.Warnings = append(a.Warnings, fmt.Sprintf("%s are left out: %s", s.Kind, grammar.Some(s.refused)))
		}
		for _, r := range s.rules {
			a.ACLs = append(a.ACLs, auth.DescribeACL(r))
		}
	}
	slices.Sort(a.ACLs)
	return a, nil
}

// servesQuotas is false only for a cluster that is known to lack the API.
func (c Cluster) servesQuotas(ctx context.Context) bool {
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, c)
	return err != nil || slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == kmsg.DescribeClientQuotas.Int16() })
}

// Run adds what the plan has listed.
func (a *AccessPlan) Run(ctx context.Context) error {
	for _, s := range a.Settings {
		if s.Added == 0 {
			continue
		}
		if err := s.add(ctx); err != nil {
			return err
		}
	}
	return nil
}
