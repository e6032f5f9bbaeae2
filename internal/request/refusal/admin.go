package refusal

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fillTopics is for the APIs that change topics and their partitions.
func (e cause) fillTopics(req kmsg.Request, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		resp.Topics = each(req.(*kmsg.CreateTopicsRequest).Topics, func(in kmsg.CreateTopicsRequestTopic) kmsg.CreateTopicsResponseTopic {
			t := kmsg.NewCreateTopicsResponseTopic()
			t.Topic, t.ErrorCode, t.ErrorMessage, t.Configs = in.Topic, e.code, e.message, []kmsg.CreateTopicsResponseTopicConfig{}
			return t
		})
	case *kmsg.DeleteTopicsResponse:
		req := req.(*kmsg.DeleteTopicsRequest)
		named := each(req.TopicNames, func(name string) kmsg.DeleteTopicsRequestTopic { return kmsg.DeleteTopicsRequestTopic{Topic: &name} })
		resp.Topics = each(append(named, req.Topics...), func(t kmsg.DeleteTopicsRequestTopic) kmsg.DeleteTopicsResponseTopic {
			return DeletedTopic(t, e.code, e.message)
		})
	case *kmsg.CreatePartitionsResponse:
		resp.Topics = each(req.(*kmsg.CreatePartitionsRequest).Topics, func(t kmsg.CreatePartitionsRequestTopic) kmsg.CreatePartitionsResponseTopic {
			return kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: e.code, ErrorMessage: e.message}
		})
	case *kmsg.ElectLeadersResponse:
		resp.Topics = each(req.(*kmsg.ElectLeadersRequest).Topics, e.electionTopic)
	case *kmsg.AlterPartitionAssignmentsResponse:
		resp.Topics = each(req.(*kmsg.AlterPartitionAssignmentsRequest).Topics, e.reassignmentTopic)
	}
}

// DeletedTopic fails one topic of a DeleteTopics.
func DeletedTopic(t kmsg.DeleteTopicsRequestTopic, code int16, message *string) kmsg.DeleteTopicsResponseTopic {
	return kmsg.DeleteTopicsResponseTopic{Topic: t.Topic, TopicID: t.TopicID, ErrorCode: code, ErrorMessage: message}
}

func (e cause) electionTopic(t kmsg.ElectLeadersRequestTopic) kmsg.ElectLeadersResponseTopic {
	out := kmsg.ElectLeadersResponseTopic{Topic: t.Topic}
	for _, partition := range t.Partitions {
		out.Partitions = append(out.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: partition, ErrorCode: e.code, ErrorMessage: e.message})
	}
	return out
}

func (e cause) reassignmentTopic(t kmsg.AlterPartitionAssignmentsRequestTopic) kmsg.AlterPartitionAssignmentsResponseTopic {
	out := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic}
	for _, p := range t.Partitions {
		out.Partitions = append(out.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{Partition: p.Partition, ErrorCode: e.code, ErrorMessage: e.message})
	}
	return out
}

// fillSettings is for the APIs of configs, quotas, ACLs and credentials.
func (e cause) fillSettings(req kmsg.Request, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.DescribeConfigsResponse:
		resp.Resources = each(req.(*kmsg.DescribeConfigsRequest).Resources, func(r kmsg.DescribeConfigsRequestResource) kmsg.DescribeConfigsResponseResource {
			return kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: e.code, ErrorMessage: e.message}
		})
	case *kmsg.AlterConfigsResponse:
		resp.Resources = each(req.(*kmsg.AlterConfigsRequest).Resources, func(r kmsg.AlterConfigsRequestResource) kmsg.AlterConfigsResponseResource {
			return kmsg.AlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: e.code, ErrorMessage: e.message}
		})
	case *kmsg.IncrementalAlterConfigsResponse:
		resp.Resources = each(req.(*kmsg.IncrementalAlterConfigsRequest).Resources, func(r kmsg.IncrementalAlterConfigsRequestResource) kmsg.IncrementalAlterConfigsResponseResource {
			return kmsg.IncrementalAlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: e.code, ErrorMessage: e.message}
		})
	case *kmsg.AlterClientQuotasResponse:
		resp.Entries = each(req.(*kmsg.AlterClientQuotasRequest).Entries, e.quotaEntry)
	case *kmsg.CreateACLsResponse:
		result := kmsg.CreateACLsResponseResult{ErrorCode: e.code, ErrorMessage: e.message}
		resp.Results = slices.Repeat([]kmsg.CreateACLsResponseResult{result}, len(req.(*kmsg.CreateACLsRequest).Creations))
	case *kmsg.DeleteACLsResponse:
		result := kmsg.DeleteACLsResponseResult{ErrorCode: e.code, ErrorMessage: e.message}
		resp.Results = slices.Repeat([]kmsg.DeleteACLsResponseResult{result}, len(req.(*kmsg.DeleteACLsRequest).Filters))
	case *kmsg.DescribeUserSCRAMCredentialsResponse:
		resp.Results = each(req.(*kmsg.DescribeUserSCRAMCredentialsRequest).Users, func(kmsg.DescribeUserSCRAMCredentialsRequestUser) kmsg.DescribeUserSCRAMCredentialsResponseResult {
			return kmsg.DescribeUserSCRAMCredentialsResponseResult{ErrorCode: e.code, ErrorMessage: e.message}
		})
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		resp.Results = each(scramUsers(req.(*kmsg.AlterUserSCRAMCredentialsRequest)), func(user string) kmsg.AlterUserSCRAMCredentialsResponseResult {
			return kmsg.AlterUserSCRAMCredentialsResponseResult{User: user, ErrorCode: e.code, ErrorMessage: e.message}
		})
	}
}

func (e cause) quotaEntry(entry kmsg.AlterClientQuotasRequestEntry) kmsg.AlterClientQuotasResponseEntry {
	out := kmsg.AlterClientQuotasResponseEntry{ErrorCode: e.code, ErrorMessage: e.message}
	for _, part := range entry.Entity {
		out.Entity = append(out.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: part.Type, Name: part.Name})
	}
	return out
}

// scramUsers returns the users of a request, sorted and each once.
func scramUsers(req *kmsg.AlterUserSCRAMCredentialsRequest) (users []string) {
	for _, d := range req.Deletions {
		users = append(users, d.Name)
	}
	for _, u := range req.Upsertions {
		users = append(users, u.Name)
	}
	slices.Sort(users)
	return slices.Compact(users)
}

// fillTokens is for the APIs of delegation tokens.
func fillTokens(resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.CreateDelegationTokenResponse:
		resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = -1, -1, -1
	case *kmsg.RenewDelegationTokenResponse:
		resp.ExpiryTimestamp = -1
	case *kmsg.ExpireDelegationTokenResponse:
		resp.ExpiryTimestamp = -1
	}
}
