package audit

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// changeAPIs are the APIs whose changes each kind of listener makes itself. A broker forwards
// the others, except for log levels.
var changeAPIs = map[protocol.ListenerKind][]kmsg.Key{
	protocol.BrokerListener: {kmsg.DeleteRecords, kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.AlterReplicaLogDirs, kmsg.IncrementalAlterConfigs},
	protocol.ControllerListener: {
		kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.ElectLeaders, kmsg.AlterPartitionAssignments,
		kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.AlterClientQuotas, kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterUserSCRAMCredentials,
		kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken,
		kmsg.UpdateFeatures, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UnregisterBroker, kmsg.UnregisterController,
	},
}

// maxResources bounds the resources that one line lists.
const maxResources = 100

// Watch returns the APIs with handlers that record each change. A request is recorded even if it
// fails or its client disconnects, since the change may have been made nevertheless.
func (l *Log) Watch(kind protocol.ListenerKind, apis []server.API) []server.API {
	if l == nil {
		return apis
	}
	apis = slices.Clone(apis)
	for i, api := range apis {
		if !slices.Contains(changeAPIs[kind], kmsg.Key(api.Key)) {
			continue
		}
		apis[i].Handle = func(ctx context.Context, req *server.Request) server.Answer {
			r := resources{forwards: kind == protocol.BrokerListener}
			if r.addAll(req.Body); r.count == 0 || validatesOnly(req.Body) {
				return api.Handle(ctx, req)
			}
			return api.Handle(ctx, req).Then(func(a server.Answer) server.Answer {
				l.event("change").Str("principal", shorten(req.Conn.Principal)).Stringer("address", req.Conn.Address()).
					Str("client_id", shorten(req.ClientID)).Str("api", kmsg.NameForKey(req.Key)).
					Strs("resources", r.names).Int("resource_count", r.count).Strs("errors", errorsOf(a)).Send()
				return a
			})
		}
	}
	return apis
}

func validatesOnly(req kmsg.Request) bool {
	flag := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly")
	return flag.IsValid() && flag.Bool()
}

// errorsOf returns the distinct errors anywhere in a response.
func errorsOf(a server.Answer) []string {
	if a.Response == nil {
		return []string{protocol.CodeOf(a.Close).Error()}
	}
	var names []string
	var walk func(reflect.Value)
	walk = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Slice:
			for i := 0; v.Type().Elem().Kind() == reflect.Struct && i < v.Len(); i++ {
				walk(v.Index(i))
			}
		case reflect.Struct:
			if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
				if name := protocol.Error(code.Int()).Error(); !slices.Contains(names, name) {
					names = append(names, name)
				}
			}
			for i := range v.NumField() {
				walk(v.Field(i))
			}
		}
	}
	walk(reflect.ValueOf(a.Response).Elem())
	return names
}

// resources describes what a request is to change. It never includes a config's value.
type resources struct {
	forwards bool // the controller records the changes of configs
	names    []string
	count    int
}

func (r *resources) add(format string, args ...any) {
	if r.count++; r.count <= maxResources {
		r.names = append(r.names, shorten(fmt.Sprintf(format, args...)))
	}
}

func (r *resources) addAll(req kmsg.Request) {
	r.addTopics(req)
	r.addSettings(req)
	r.addCredentials(req)
	switch req := req.(type) {
	case *kmsg.DeleteGroupsRequest:
		for _, group := range req.Groups {
			r.add("%s", group)
		}
	case *kmsg.OffsetDeleteRequest:
		for _, t := range req.Topics {
			r.add("%s: %s", req.Group, t.Topic)
		}
	case *kmsg.AddRaftVoterRequest:
		r.add("%d", req.VoterID)
	case *kmsg.RemoveRaftVoterRequest:
		r.add("%d", req.VoterID)
	case *kmsg.UnregisterBrokerRequest:
		r.add("%d", req.BrokerID)
	case *kmsg.UnregisterControllerRequest:
		r.add("%d", req.ControllerID)
	}
}

func (r *resources) addTopics(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		for _, t := range req.Topics {
			r.add("%s", t.Topic)
		}
	case *kmsg.CreatePartitionsRequest:
		for _, t := range req.Topics {
			r.add("%s", t.Topic)
		}
	case *kmsg.DeleteTopicsRequest:
		for _, name := range req.TopicNames {
			r.add("%s", name)
		}
		for _, t := range req.Topics {
			r.add("%s", textOr(t.Topic, "id "+protocol.UUID(t.TopicID).String()))
		}
	case *kmsg.ElectLeadersRequest:
		if req.Topics == nil {
			r.add("*")
		}
		for _, t := range req.Topics {
			r.add("%s", t.Topic)
		}
	case *kmsg.AlterPartitionAssignmentsRequest:
		for _, t := range req.Topics {
			r.add("%s", t.Topic)
		}
	case *kmsg.DeleteRecordsRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				r.add("%s-%d before %d", t.Topic, p.Partition, p.Offset)
			}
		}
	case *kmsg.AlterReplicaLogDirsRequest:
		for _, dir := range req.Dirs {
			for _, t := range dir.Topics {
				r.add("%s to %s", t.Topic, dir.Dir)
			}
		}
		if release, err := logreport.ReleaseCall.Decode(req); err == nil {
			r.addRelease(release)
		}
	}
}

func (r *resources) addRelease(release logreport.Release) {
	if d := release.Discard; d != nil {
		for _, offsets := range d.Ranges {
			r.add("%s-%d discard damaged offsets %v", d.Topic, d.Partition, offsets)
		}
		return
	}
	for _, path := range release.Paths {
		r.add("acknowledge loss %s", path)
	}
}

func (r *resources) addSettings(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.AlterConfigsRequest:
		for _, res := range req.Resources {
			r.add("%s:%s", res.ResourceType, res.ResourceName)
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		for _, res := range req.Resources {
			if text, ok := wire.Mirror.Lookup(&res.UnknownTags); ok && !r.forwards {
				r.addMirror(res.ResourceName, text)
			}
			for _, c := range res.Configs {
				if !r.forwards || int8(res.ResourceType) == metadata.ResourceBrokerLogger {
					r.add("%s:%s %s", res.ResourceType, res.ResourceName, c.Name)
				}
			}
		}
	case *kmsg.AlterClientQuotasRequest:
		for _, entry := range req.Entries {
			var parts []string
			for _, e := range entry.Entity {
				parts = append(parts, e.Type+":"+textOr(e.Name, "<default>"))
			}
			r.add("%s", strings.Join(parts, " "))
		}
	case *kmsg.UpdateFeaturesRequest:
		for _, u := range req.FeatureUpdates {
			r.add("%s=%d", u.Feature, u.MaxVersionLevel)
		}
	}
}

func (r *resources) addMirror(name string, text []byte) {
	change, _ := mirrorstate.DecodeChange(text) // the response has the error
	if action := change.Action(); action != "" || len(change.TopicChanges) == 0 {
		r.add("MIRROR:%s %s", name, cmp.Or(action, "unchanged"))
	}
	for _, t := range change.TopicChanges {
		r.add("MIRROR:%s topic id %s %s", name, t.ID, cmp.Or(string(t.State), "updated"))
	}
}

func (r *resources) addCredentials(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.CreateACLsRequest:
		for _, c := range req.Creations {
			r.add("%s", auth.DescribeACL(&record.AccessControlEntry{
				ResourceType: int8(c.ResourceType), ResourceName: c.ResourceName, PatternType: int8(c.ResourcePatternType),
				Principal: c.Principal, Host: c.Host, Operation: int8(c.Operation), PermissionType: int8(c.PermissionType),
			}))
		}
	case *kmsg.DeleteACLsRequest:
		for _, f := range req.Filters {
			r.add("%s", auth.DescribeACL(&record.AccessControlEntry{
				ResourceType: int8(f.ResourceType), ResourceName: textOr(f.ResourceName, "ANY"), PatternType: int8(f.ResourcePatternType),
				Principal: textOr(f.Principal, "ANY"), Host: textOr(f.Host, "ANY"), Operation: int8(f.Operation), PermissionType: int8(f.PermissionType),
			}))
		}
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		for _, d := range req.Deletions {
			r.add("delete %s", d.Name)
		}
		for _, u := range req.Upsertions {
			r.add("set %s", u.Name)
		}
	case *kmsg.CreateDelegationTokenRequest:
		r.add("token of %s", textOr(req.OwnerPrincipalName, "the principal"))
	case *kmsg.RenewDelegationTokenRequest, *kmsg.ExpireDelegationTokenRequest:
		r.add("token") // the request names it by its secret
	}
}

func textOr(text *string, otherwise string) string {
	if text == nil {
		return otherwise
	}
	return *text
}
