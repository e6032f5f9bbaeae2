package controller

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file has the administrative changes other than those of topics. As with topics, the records
// of a request are committed atomically.

// IncrementalAlterConfigs changes individual configs of resources.
func (c *Controller) IncrementalAlterConfigs(
	req *kmsg.IncrementalAlterConfigsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.IncrementalAlterConfigsResponse]] {
	return change(c, req, "IncrementalAlterConfigs", by, deadline,
		func(a *activeState) ([]record.Record, *kmsg.IncrementalAlterConfigsResponse) {
			return decide.IncrementalAlterConfigs(a.pending, req, c.cfg.Env)
		})
}

// AlterConfigs replaces the configs of resources.
func (c *Controller) AlterConfigs(
	req *kmsg.AlterConfigsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.AlterConfigsResponse]] {
	return change(c, req, "AlterConfigs", by, deadline, func(a *activeState) ([]record.Record, *kmsg.AlterConfigsResponse) {
		return decide.AlterConfigs(a.pending, req, c.cfg.Env)
	})
}

// IncrementalAlterConfigsDirect is IncrementalAlterConfigs for a request that no broker has forwarded.
func (c *Controller) IncrementalAlterConfigsDirect(
	req *kmsg.IncrementalAlterConfigsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.IncrementalAlterConfigsResponse]] {
	return change(c, req, "IncrementalAlterConfigs", by, deadline,
		func(a *activeState) ([]record.Record, *kmsg.IncrementalAlterConfigsResponse) {
			return decide.IncrementalAlterConfigs(a.pending, req, c.directEnv())
		})
}

// AlterConfigsDirect is AlterConfigs for a request that no broker has forwarded.
func (c *Controller) AlterConfigsDirect(
	req *kmsg.AlterConfigsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.AlterConfigsResponse]] {
	return change(c, req, "AlterConfigs", by, deadline, func(a *activeState) ([]record.Record, *kmsg.AlterConfigsResponse) {
		return decide.AlterConfigs(a.pending, req, c.directEnv())
	})
}

func (c *Controller) directEnv() decide.Env {
	env := c.cfg.Env
	env.Direct = true
	return env
}

// UpdateFeatures finalizes feature levels.
func (c *Controller) UpdateFeatures(
	req *kmsg.UpdateFeaturesRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.UpdateFeaturesResponse]] {
	p := newPending(req, "UpdateFeatures", by, deadline,
		func(a *activeState, result *Change[*kmsg.UpdateFeaturesResponse]) (decision, error) {
			env := c.cfg.Env
			var control []record.Control
			if v := c.cfg.Voters; v != nil {
				env.KRaftVersion = v.Quorum().Version
			}
			if decide.RaisesKRaft(req, env) {
				control, env.KRaftUpgrade = c.cfg.Voters.dynamic(a.pending)
			}
			records, resp := decide.UpdateFeatures(a.pending, req, env)
			result.Response, result.Offset = resp, -1
			if resp.ErrorCode != 0 {
				control = nil
			}
			return decision{records: records, control: control, then: func(_, last int64) { result.Offset = last }}, nil
		})
	p.op.atomic = true
	c.submit(p.op)
	return p
}

// AlterClientQuotas sets and removes quotas.
func (c *Controller) AlterClientQuotas(
	req *kmsg.AlterClientQuotasRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.AlterClientQuotasResponse]] {
	return change(c, req, "AlterClientQuotas", by, deadline, func(a *activeState) ([]record.Record, *kmsg.AlterClientQuotasResponse) {
		return decide.AlterClientQuotas(a.pending, req)
	})
}

// AlterUserScramCredentials sets and deletes SCRAM credentials.
func (c *Controller) AlterUserScramCredentials(
	req *kmsg.AlterUserSCRAMCredentialsRequest, by string, deadline time.Time,
) *Pending[Change[*kmsg.AlterUserSCRAMCredentialsResponse]] {
	return change(c, req, "AlterUserScramCredentials", by, deadline,
		func(a *activeState) ([]record.Record, *kmsg.AlterUserSCRAMCredentialsResponse) {
			return decide.AlterUserScramCredentials(a.pending, req)
		})
}

// CreateACLs stores ACLs.
func (c *Controller) CreateACLs(req *kmsg.CreateACLsRequest, by string, deadline time.Time) *Pending[Change[*kmsg.CreateACLsResponse]] {
	return change(c, req, "CreateAcls", by, deadline, func(a *activeState) ([]record.Record, *kmsg.CreateACLsResponse) {
		return decide.CreateACLs(a.pending, req, c.cfg.Env)
	})
}

// DeleteACLs deletes the ACLs that match the filters.
func (c *Controller) DeleteACLs(req *kmsg.DeleteACLsRequest, by string, deadline time.Time) *Pending[Change[*kmsg.DeleteACLsResponse]] {
	return change(c, req, "DeleteAcls", by, deadline, func(a *activeState) ([]record.Record, *kmsg.DeleteACLsResponse) {
		return decide.DeleteACLs(a.pending, req, c.cfg.Env)
	})
}

// UnregisterController removes a controller's registration.
func (c *Controller) UnregisterController(id protocol.NodeID, by string, deadline time.Time) *Pending[struct{}] {
	p := newPending(nil, "UnregisterController", by, deadline, func(a *activeState, _ *struct{}) (decision, error) {
		records, err := decide.UnregisterController(a.pending, id, c.cfg.Env)
		return decision{records: records}, err
	})
	c.submit(p.op)
	return p
}
