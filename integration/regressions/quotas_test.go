//go:build integration

package regressions

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func quota(user *string, key string, value float64) kmsg.AlterClientQuotasRequestEntry {
	return kmsg.AlterClientQuotasRequestEntry{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: user}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}},
	}
}

func alterQuota(c *conn, entry kmsg.AlterClientQuotasRequestEntry) int16 {
	c.t.Helper()
	return ask[*kmsg.AlterClientQuotasResponse](c, 1, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}}).Entries[0].ErrorCode
}

// describeQuotas asks for the quotas of one user, nil is the default of all.
func describeQuotas(c *conn, user *string) map[string]float64 {
	c.t.Helper()
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	component := kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", Match: user, MatchType: kmsg.QuotasMatchTypeExact}
	if user == nil {
		component.MatchType = kmsg.QuotasMatchTypeDefault
	}
	req.Components, req.Strict = append(req.Components, component), true
	resp := ask[*kmsg.DescribeClientQuotasResponse](c, 1, req)
	wantCode(c.t, "DescribeClientQuotas", resp.ErrorCode, protocol.None)
	values := map[string]float64{}
	for _, entry := range resp.Entries {
		for _, value := range entry.Values {
			values[value.Key] = value.Value
		}
	}
	return values
}

// TestB182ValuesThatAreNoQuotas: zero and negative quotas were accepted, and so were the names of
// credentials as quota keys.
func TestB182ValuesThatAreNoQuotas(t *testing.T) {
	t.Parallel()
	c := dial(t, sharedNode(t).Address)
	user := unique(t, "user")
	for _, refused := range []kmsg.AlterClientQuotasRequestEntry{
		quota(&user, "producer_byte_rate", 0),
		quota(&user, "producer_byte_rate", -1),
		quota(&user, "SCRAM-SHA-256", 1),
	} {
		wantCode(t, refused.Ops[0].Key, alterQuota(c, refused), protocol.ErrInvalidRequest)
	}
	if got := describeQuotas(c, &user); len(got) != 0 {
		t.Errorf("described are %v", got)
	}
}

// TestB183QuotaOfEverybody: the quota of users without one of their own could
// not be set. Its entity has no name.
func TestB183QuotaOfEverybody(t *testing.T) {
	t.Parallel()
	c := dial(t, ownNode(t).Address)
	wantCode(t, "AlterClientQuotas", alterQuota(c, quota(nil, "producer_byte_rate", 1024)), protocol.None)
	eventually(t, "it is described", func() bool {
		got := describeQuotas(c, nil)
		return len(got) == 1 && got["producer_byte_rate"] == 1024
	})
}
