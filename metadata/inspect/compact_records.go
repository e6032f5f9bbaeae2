package inspect

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// A record's line starts with its object, in a form that ParseObjects takes. It omits empty lists
// and most bookkeeping, which Kafka's format shows.

func (l *line) record(rec record.Record, names *dumpNames) {
	switch r := rec.(type) {
	case *record.Topic:
		l.add(word(r.Name), "id="+r.TopicID.String())
	case *record.RemoveTopic:
		l.add(names.topic(r.TopicID))
	case *record.Partition:
		l.partition(r, names)
	case *record.PartitionChange:
		l.partitionChange(r, names)
	case *record.ClearELR:
		l.addIf(r.TopicName == "", "all topics")
		l.addIf(r.TopicName != "", word(r.TopicName))
	case *record.Config:
		l.add(word("configs/" + resourceTypes(r.ResourceType) + "/" + nodeName(orDefault(r.ResourceName))))
		switch fields := stateFields(r); {
		case r.Value == nil:
			l.add(word(r.Name), "removed")
		case len(fields) > 0:
			l.add(word(r.Name))
			for _, name := range slices.Sorted(maps.Keys(fields)) {
				text := string(fields[name])
				_ = json.Unmarshal(fields[name], &text) // only a string loses its quotes
				l.field(word(name), word(text))
			}
		default:
			l.field(word(r.Name), word(*r.Value))
		}
	case *record.FeatureLevel:
		l.field(word(r.Name), featureLevel(r.Name, int64(r.Level)))
		if r.StoreID != protocol.ZeroUUID {
			l.field("store", r.StoreID)
			l.field("marked", r.StoreMarked)
		}
	case *record.ProducerIDs:
		l.broker(r.BrokerID, r.BrokerEpoch)
		l.field("next", r.NextProducerID)
	case *record.ZKMigrationState:
		l.add(nameOr(int64(r.State), "NONE", "MIGRATION", "PRE_MIGRATION", "POST_MIGRATION", "ZK"))
	case *record.BeginTransaction:
		l.optional("name", r.Name)
	case *record.AbortTransaction:
		l.optional("reason", r.Reason)
	case *record.NoOp, *record.EndTransaction:
	default:
		if !l.node(rec) && !l.security(rec, names) {
			l.add(string(record.AppendJSON(nil, rec, record.Version(rec, feature.Latest))))
		}
	}
}

func (l *line) optional(name string, value *string) {
	if value != nil {
		l.field(name, word(*value))
	}
}

func (l *line) partition(r *record.Partition, names *dumpNames) {
	l.add(names.topic(r.TopicID)+"-"+strconv.Itoa(int(r.PartitionID)), "leader="+nodeText(r.Leader))
	l.nodes(true, "replicas", r.Replicas)
	l.nodes(true, "isr", r.ISR)
	l.nodes(len(r.AddingReplicas) > 0, "adding", r.AddingReplicas)
	l.nodes(len(r.RemovingReplicas) > 0, "removing", r.RemovingReplicas)
	l.nodes(len(r.ELR) > 0, "elr", r.ELR)
	l.nodes(len(r.LastKnownELR) > 0, "lastKnownElr", r.LastKnownELR)
	l.addIf(r.LeaderRecovery != 0, recoveryState(int64(r.LeaderRecovery)))
	l.field("leaderEpoch", r.LeaderEpoch)
	l.field("partitionEpoch", r.PartitionEpoch)
}

func (l *line) partitionChange(r *record.PartitionChange, names *dumpNames) {
	l.add(names.topic(r.TopicID) + "-" + strconv.Itoa(int(r.PartitionID)))
	l.fieldIf(r.Leader != record.LeaderUnchanged, "leader", nodeText(r.Leader))
	l.nodes(r.Replicas != nil, "replicas", r.Replicas)
	l.nodes(r.ISR != nil, "isr", r.ISR)
	l.nodes(r.AddingReplicas != nil, "adding", r.AddingReplicas)
	l.nodes(r.RemovingReplicas != nil, "removing", r.RemovingReplicas)
	l.nodes(r.ELR != nil, "elr", r.ELR)
	l.nodes(r.LastKnownELR != nil, "lastKnownElr", r.LastKnownELR)
	l.addIf(r.LeaderRecovery != record.RecoveryUnchanged, recoveryState(int64(r.LeaderRecovery)))
	l.directories(r.Directories != nil, "directories", r.Directories)
}

func (l *line) broker(id protocol.NodeID, epoch protocol.BrokerEpoch) {
	l.add("brokers/" + nodeText(id))
	l.field("epoch", epoch)
}

// node describes a record about a broker or a controller, and reports whether it is one.
func (l *line) node(rec record.Record) bool {
	switch r := rec.(type) {
	case *record.RegisterBroker:
		l.broker(r.BrokerID, r.BrokerEpoch)
		l.addIf(r.Fenced, "fenced")
		l.addIf(r.InControlledShutdown, "in-controlled-shutdown")
		l.optional("rack", r.Rack)
		l.registration(r.Endpoints, r.Features)
		l.directories(len(r.LogDirs) > 0, "logDirs", r.LogDirs)
		l.directories(len(r.CordonedLogDirs) > 0, "cordoned", r.CordonedLogDirs)
	case *record.BrokerRegistrationChange:
		l.broker(r.BrokerID, r.BrokerEpoch)
		l.addIf(r.Fenced > 0, "fenced")
		l.addIf(r.Fenced < 0, "unfenced")
		l.addIf(r.InControlledShutdown > 0, "in-controlled-shutdown")
		l.directories(len(r.LogDirs) > 0, "logDirs", r.LogDirs)
		l.directories(r.CordonedLogDirs != nil, "cordoned", r.CordonedLogDirs)
	case *record.UnregisterBroker:
		l.broker(r.BrokerID, r.BrokerEpoch)
	case *record.FenceBroker:
		l.broker(r.BrokerID, r.Epoch)
	case *record.UnfenceBroker:
		l.broker(r.BrokerID, r.Epoch)
	case *record.RegisterController:
		l.add("controllers/" + nodeText(r.ControllerID))
		l.registration(r.Endpoints, r.Features)
	case *record.UnregisterController:
		l.add("controllers/" + nodeText(r.ControllerID))
	default:
		return false
	}
	return true
}

func (l *line) registration(endpoints []record.Endpoint, features []record.FeatureRange) {
	listField(l, true, "listeners", endpoints, func(e record.Endpoint) string {
		text := e.Name + "://" + e.Address()
		if security := securityProtocol(int64(e.SecurityProtocol)); security != e.Name {
			text += "(" + security + ")"
		}
		return word(text)
	})
	for _, f := range features {
		if f.Name == feature.MetadataVersion {
			l.field("supports", featureLevel(f.Name, int64(f.Min))+".."+featureLevel(f.Name, int64(f.Max)))
		}
	}
}

// security describes an ACL, a credential or a quota, and reports whether the record is one.
func (l *line) security(rec record.Record, names *dumpNames) bool {
	switch r := rec.(type) {
	case *record.AccessControlEntry:
		l.add("acls/"+r.ACLID.String(), aclText(r))
	case *record.RemoveAccessControlEntry:
		l.add("acls/" + r.ACLID.String())
		if acl, ok := names.acls[r.ACLID]; ok {
			l.add(aclText(acl))
		}
	case *record.UserScramCredential:
		l.add(word("users/"+nodeName(r.Name)), scramMechanism(r.Mechanism))
		l.field("iterations", r.Iterations)
		if !lacksSecret(r) {
			text := base64.StdEncoding.EncodeToString
			l.add("salt="+text(r.Salt), "storedKey="+text(r.StoredKey), "serverKey="+text(r.ServerKey))
		}
	case *record.RemoveUserScramCredential:
		l.add(word("users/"+nodeName(r.Name)), scramMechanism(r.Mechanism))
	case *record.ClientQuota:
		l.add(word("quotas/" + nodeName(quotaEntity(r.Entity))))
		l.addIf(r.Remove, word(r.Key)+" removed")
		l.fieldIf(!r.Remove, word(r.Key), strconv.FormatFloat(r.Value, 'f', -1, 64))
	case *record.DelegationToken:
		l.add(word("tokens/"+nodeName(r.TokenID)), "owner="+word(r.Owner))
		l.fieldIf(r.Requester != r.Owner, "requester", word(r.Requester))
		listField(l, len(r.Renewers) > 0, "renewers", r.Renewers, word)
		l.add("issued="+timeText(r.IssueTimestampMs), "expires="+timeText(r.ExpirationTimestampMs), "max="+timeText(r.MaxTimestampMs))
	case *record.RemoveDelegationToken:
		l.add(word("tokens/" + nodeName(r.TokenID)))
	default:
		return false
	}
	return true
}

func (l *line) control(rec record.Control) {
	switch c := rec.(type) {
	case *record.LeaderChange:
		l.field("leader", c.LeaderID)
		l.nodes(true, "voters", c.Voters)
		l.nodes(true, "votes", c.GrantingVoters)
	case *record.SnapshotHeader:
		l.field("lastRecord", timeText(c.LastContainedLogTimestampMs))
	case *record.KRaftVersion:
		l.field("kraft.version", c.Version)
	case *record.Voters:
		listField(l, true, "voters", c.Voters, func(v record.Voter) string { return word(voterText(v)) })
	}
}

// voterText returns ID@HOST:PORT:DIRECTORY, as --initial-controllers takes it.
func voterText(v record.Voter) string {
	if len(v.Endpoints) == 0 {
		return fmt.Sprintf("%d:%s", v.ID, v.DirectoryID)
	}
	return fmt.Sprintf("%d@%s:%s", v.ID, v.Endpoints[0].Address(), v.DirectoryID)
}
