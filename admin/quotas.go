package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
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
		described, err := c.adm.DescribeClientQuotas(ctx, false, nil)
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
		return err
	})
}
