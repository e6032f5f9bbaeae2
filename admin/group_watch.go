package admin

import (
	"context"
	"slices"
)

// GroupAccess is how much of a group the principal may describe.
type GroupAccess int8

const (
	// WholeGroup means that nothing was denied. Offsets in hidden topics are left out without a denial.
	WholeGroup GroupAccess = iota
	// SomeTopics means that the members also have topics that the principal may not describe.
	SomeTopics
	// OnlyListed means that the principal sees the group only through Describe on the cluster.
	OnlyListed
)

// GroupWatch describes all groups repeatedly. It does not repeat a request that was denied, because brokers
// log and audit each denial. So only a new one notices a permission that is granted later. It is not safe
// for concurrent use.
type GroupWatch struct {
	c       *Client
	limited map[string]GroupAccess // by ID
	lister  groupLister
}

// WatchGroups returns a watch that knows of no denial.
func (c *Client) WatchGroups() *GroupWatch { return &GroupWatch{c: c, lister: groupLister{c: c}} }

// Describe is DescribeGroups for all groups, except those that are OnlyListed. Once a group is known to have
// the access SomeTopics, it has only its offsets, and no problem for that.
func (w *GroupWatch) Describe(ctx context.Context) ([]*Group, error) {
	return call(ctx, w.c, func(ctx context.Context) ([]*Group, error) {
		listed, err := w.lister.list(ctx)
		limited := make(map[string]GroupAccess) // without the groups that are gone
		var permitted []GroupSummary
		for _, g := range listed {
			if w.limited[g.ID] == OnlyListed {
				limited[g.ID] = OnlyListed
			} else {
				permitted = append(permitted, g)
			}
		}
		groups := w.c.describeGroupsWithin(ctx, permitted, w.limited)
		for _, g := range groups {
			if g.Access != WholeGroup {
				limited[g.ID] = g.Access
			}
		}
		w.limited = limited
		return slices.DeleteFunc(groups, func(g *Group) bool { return g.Access == OnlyListed }), err
	})
}
