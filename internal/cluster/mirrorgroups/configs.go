package mirrorgroups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// Configs has the dynamic configs of a cluster's groups.
type Configs struct {
	// Values has an entry for each group that was read, by group and key.
	Values map[string]map[string]string
	// Denied are the groups on which the principal lacks DescribeConfigs.
	Denied []string
}

// ReadConfigs reads the configs of the source's selected groups.
func (s *Source) ReadConfigs(ctx context.Context, c Cluster) (configs Configs, err error) {
	err = c.withAny(ctx, func(conn kmsg.Requestor) error {
		configs, err = ReadConfigs(ctx, conn, s.configurableGroups(ctx, conn))
		return err
	})
	return configs, err
}

// configurableGroups returns the groups that may have configs. Kafka 4.1 lists them for a principal with DescribeConfigs
// on the cluster, including those that have no members yet. No config applies to a classic group.
func (s *Source) configurableGroups(ctx context.Context, conn kmsg.Requestor) (names []string) {
	req := &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}}
	if resp, err := req.RequestWith(ctx, conn); err == nil && resp.ErrorCode == 0 && resp.Version > 0 {
		for _, r := range resp.ConfigResources {
			if s.selection.Group(r.Name) {
				names = append(names, r.Name)
			}
		}
		return names
	}
	for _, g := range s.Groups {
		if g.Type != classicType {
			names = append(names, g.Name)
		}
	}
	return names
}

// ReadConfigs reads the configs of some groups from a broker of either cluster.
func ReadConfigs(ctx context.Context, broker kmsg.Requestor, groups []string) (Configs, error) {
	configs := Configs{Values: make(map[string]map[string]string)}
	var failed error
	for batch := range slices.Chunk(groups, groupsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, group := range batch {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group})
		}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return configs, fmt.Errorf("read the configs of groups: %w", err)
		}
		for _, r := range resp.Resources {
			switch code := protocol.Error(r.ErrorCode); code {
			case protocol.None:
				configs.Values[r.ResourceName] = dynamicValues(r.Configs)
			case protocol.ErrGroupAuthorizationFailed:
				configs.Denied = append(configs.Denied, r.ResourceName)
			case protocol.ErrInvalidRequest: // groups have no configs before Kafka 4.0
			default:
				failed = cmp.Or(failed, fmt.Errorf("read the configs of the group %.250q: %w", r.ResourceName, code))
			}
		}
	}
	return configs, failed
}

func dynamicValues(described []kmsg.DescribeConfigsResponseResourceConfig) map[string]string {
	values := make(map[string]string)
	for _, entry := range described {
		if entry.Source == kmsg.ConfigSourceGroupConfig && entry.Value != nil {
			values[entry.Name] = *entry.Value
		}
	}
	return values
}

// MissingConfigs returns the source's configs that the groups here should have, and lack.
//
// A group follows the source while its positions do. Any other group may be in use here, so it only gets the keys
// that it has not set. Nothing is removed, because the operator may have prepared a config for the move.
func (l *Local) MissingConfigs(source *Source, theirs Configs, valueHere func(group, key string) (string, bool)) map[string]map[string]string {
	reads, moved := make(map[Text]bool), make(map[Text]bool)
	for key := range source.Positions {
		reads[key.Group] = true
		moved[key.Group] = moved[key.Group] || l.Positions[key].IsOwn()
	}
	missing := make(map[string]map[string]string)
	for name, values := range theirs.Values {
		group := Text(name)
		if !l.Knows(group) || (!reads[group] && source.Elsewhere[group]) {
			continue
		}
		follows, lacking := reads[group] && !moved[group], maps.Clone(values)
		maps.DeleteFunc(lacking, func(key, value string) bool {
			own, isSet := valueHere(name, key)
			return isSet && (own == value || !follows)
		})
		if len(lacking) > 0 {
			missing[name] = lacking
		}
	}
	return missing
}

// WriteConfigs sends the result of MissingConfigs to the controller. It returns a problem for each value that
// is invalid here, as under other limits of the brokers, and still writes the group's other keys.
func WriteConfigs(missing map[string]map[string]string, send func(mirrorstate.Change) error) (invalid []mirrorstate.Problem, _ error) {
	for _, group := range slices.Sorted(maps.Keys(missing)) {
		write := func(values map[string]string) error {
			return send(mirrorstate.Change{GroupConfigs: map[string]map[string]string{group: values}})
		}
		// Some values are valid only together.
		if len(missing[group]) > 1 && write(missing[group]) == nil {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(missing[group])) {
			err := write(map[string]string{key: missing[group][key]})
			if errors.Is(err, protocol.ErrInvalidConfig) {
				invalid = append(invalid, mirrorstate.Problem{Group: group, Text: fmt.Sprintf(
					"%.100s is not copied; change it on the source, or give this cluster's nodes the source's group.* limits: %v", key, err)})
			} else if err != nil {
				return invalid, err
			}
		}
	}
	return invalid, nil
}

// DeniedShareGroups returns the share groups with positions whose configs are unknown. Their configs decide which
// records they get, whereas those of other groups only set timeouts.
func (s *Source) DeniedShareGroups(configs Configs) []Text {
	denied := slices.Sorted(slices.Values(configs.Denied))
	return s.Positions.Groups(func(p Position) bool {
		_, isDenied := slices.BinarySearch(denied, string(p.Group))
		return p.Share && isDenied
	})
}
