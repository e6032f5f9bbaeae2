package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// QuotaEntity says whom a quota applies to. It maps user, client-id or ip to a name, or to
// nil for the default.
type QuotaEntity map[string]*string

func (e QuotaEntity) String() string {
	var parts []string
	for _, kind := range slices.Backward(slices.Sorted(maps.Keys(e))) { // user first
		name := "<default>"
		if e[kind] != nil {
			name = strconv.Quote(*e[kind])
		}
		parts = append(parts, kind+"="+name)
	}
	return strings.Join(parts, " ")
}

// Quota holds the limits of one entity, such as producer_byte_rate.
type Quota struct {
	Entity QuotaEntity        `json:"entity"`
	Limits map[string]float64 `json:"limits"`
}

// Quotas lists all client quotas by entity.
func (c *Client) Quotas(ctx context.Context) ([]Quota, error) {
	return call(ctx, c, func(ctx context.Context) ([]Quota, error) {
		described, err := c.describeQuotas(ctx, kmsg.NewPtrDescribeClientQuotasRequest())
		quotas := []Quota{}
		for _, d := range described {
			q := Quota{Entity: QuotaEntity{}, Limits: map[string]float64{}}
			for _, component := range d.Entity {
				q.Entity[component.Type] = component.Name
			}
			for _, v := range d.Values {
				q.Limits[v.Key] = v.Value
			}
			quotas = append(quotas, q)
		}
		slices.SortFunc(quotas, func(a, b Quota) int { return strings.Compare(a.Entity.String(), b.Entity.String()) })
		return quotas, err
	})
}

func (c *Client) describeQuotas(
	ctx context.Context, req *kmsg.DescribeClientQuotasRequest,
) ([]kmsg.DescribeClientQuotasResponseEntry, error) {
	resp, err := req.RequestWith(ctx, c.respondingBroker(ctx))
	if err != nil {
		return nil, err
	}
	return resp.Entries, convert(kerr.ErrorForCode(resp.ErrorCode), text(resp.ErrorMessage))
}

// QuotaChanges maps limits to their new values. A nil value removes the limit.
type QuotaChanges map[string]*float64

// AlterQuota changes limits of an entity, and leaves its others as they are.
func (c *Client) AlterQuota(ctx context.Context, entity QuotaEntity, changes QuotaChanges) error {
	var entry kadm.AlterClientQuotaEntry
	for kind, name := range entity {
		entry.Entity = append(entry.Entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: name})
	}
	for key, value := range changes {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Value: *cmp.Or(value, new(float64)), Remove: value == nil})
	}
	return c.run(ctx, func(ctx context.Context) error {
		results, err := c.adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
		for _, r := range results {
			err = cmp.Or(err, convert(r.Err, r.ErrMessage))
		}
		for _, key := range slices.Sorted(maps.Keys(changes)) {
			if advice := AdviseOnLimit(entity, key); advice != "" && errors.Is(err, protocol.ErrInvalidRequest) {
				err = fmt.Errorf("%w; %s", err, advice)
			}
		}
		return err
	})
}

// QuotaOf returns the limits that are set on exactly this entity.
func (c *Client) QuotaOf(ctx context.Context, entity QuotaEntity) (map[string]float64, error) {
	req := &kmsg.DescribeClientQuotasRequest{Strict: true}
	for kind, name := range entity {
		component := kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, Match: name, MatchType: kmsg.QuotasMatchTypeExact}
		if name == nil {
			component.MatchType = kmsg.QuotasMatchTypeDefault
		}
		req.Components = append(req.Components, component)
	}
	return call(ctx, c, func(ctx context.Context) (map[string]float64, error) {
		described, err := c.describeQuotas(ctx, req)
		limits := make(map[string]float64)
		for _, d := range described {
			for _, v := range d.Values {
				limits[v.Key] = v.Value
			}
		}
		return limits, err
	})
}

// The limits of users and client IDs, and that of IP addresses.
var clientLimits = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}

const ipLimit = "connection_creation_rate"

// AdviseOnLimit says why a key is no limit of an entity, or of any for nil. It returns "" for a limit.
func AdviseOnLimit(entity QuotaEntity, key string) string {
	_, isIP := entity["ip"]
	switch forClients := slices.Contains(clientLimits, key); {
	case forClients && isIP:
		return "an IP address has only the limit " + ipLimit
	case key == ipLimit && !isIP && entity != nil:
		return ipLimit + " is a limit only of IP addresses"
	case forClients, key == ipLimit:
		return ""
	}
	all := append(slices.Clone(clientLimits), ipLimit)
	meant := grammar.NearestKey(key, slices.Values(all))
	for _, limit := range all { // as in producer_rate or produce
		if meant == "" && strings.HasPrefix(strings.ToLower(key), limit[:len("produce")]) {
			meant = limit
		}
	}
	if meant != "" {
		return fmt.Sprintf("%q is not a limit; did you mean %s?", key, meant)
	}
	return fmt.Sprintf("%q is not a limit; expected one of %s", key, strings.Join(all, ", "))
}

// Warnings describes the limits that are valid, but almost certainly meant in another unit.
func (changes QuotaChanges) Warnings() (warnings []string) {
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		switch value := changes[key]; {
		case value == nil:
		case grammar.IsRateKey(key) && *value < 1024:
			warnings = append(warnings, fmt.Sprintf("%s is %v bytes per second, which all but stops the clients; it takes a unit, as in 10MiB", key, *value))
		case key == "request_percentage" && *value < 1:
			warnings = append(warnings, fmt.Sprintf("%s is %v %% of one thread, which all but stops the clients; a whole thread is 100", key, *value))
		}
	}
	return warnings
}
