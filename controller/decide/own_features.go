package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// This file decides what klamm's own features have in common. While one is finalized, every broker
// and every voter supports it.

// DueRegistration returns the registration that a controller must send, or nil if the image has it.
// It adds those of klamm's own features that are available.
func DueRegistration(img *metadata.Image, own *kmsg.ControllerRegistrationRequest) *kmsg.ControllerRegistrationRequest {
	if !img.Level().HasControllerRegistration() {
		return nil
	}
	known, ok := img.Controller(protocol.NodeID(own.ControllerID))
	req, current := own, ok && known.IncarnationID == own.IncarnationID
	for _, f := range ownfeature.All() {
		if f.IsAvailable(img) {
			current = current && f.IsIn(known.Features)
			req = new(*req)
			req.Features = append(slices.Clip(req.Features), kmsg.ControllerRegistrationRequestFeature{
				Name:                f.Name,
				MaxSupportedVersion: f.Max,
			})
		}
	}
	if current {
		return nil
	}
	return req
}

func controllerSupports(img *metadata.Image, id protocol.NodeID, f ownfeature.Feature) bool {
	c, ok := img.Controller(id)
	return ok && f.IsIn(c.Features)
}

// CheckVoterFeatures refuses a new voter that lacks one of klamm's own features that the cluster uses.
func CheckVoterFeatures(img *metadata.Image, id protocol.NodeID) error {
	for _, f := range ownfeature.All() {
		if f.IsActive(img) && !controllerSupports(img, id, f) {
			return protocol.Errorf(protocol.ErrInvalidRequest,
				"Controller %d has not registered support for %s, which the cluster has finalized. Upgrade it first.", id, f.Name)
		}
	}
	return nil
}

// lackingNodes says which nodes keep a feature from being finalized, or returns "".
func lackingNodes(img *metadata.Image, f ownfeature.Feature, env Env) string {
	if !img.Level().HasControllerRegistration() {
		return "It requires metadata.version 3.7-IV0 or later."
	}
	var brokers, voters []protocol.NodeID
	for b := range img.Brokers() {
		if !f.IsIn(b.Features) {
			brokers = append(brokers, b.ID)
		}
	}
	// Only voters count, because the registration of a removed controller remains.
	if env.Voters != nil {
		for _, id := range env.Voters() {
			if id != env.NodeID && !controllerSupports(img, id, f) {
				voters = append(voters, id)
			}
		}
	}
	var reasons []string
	if len(brokers) > 0 {
		reasons = append(reasons, fmt.Sprintf("These brokers do not support %s: %s. Run them with %s, or decommission them.", f.Name, list(brokers), f.Needs))
	}
	// The controllers register support only after a broker has, so until then nothing is known of them.
	if len(voters) > 0 && (len(brokers) == 0 || f.IsAvailable(img)) {
		reasons = append(reasons, fmt.Sprintf("These controllers have not registered support for %s: %s. "+
			"Run them with this release, or remove them from the quorum.", f.Name, list(voters)))
	}
	return strings.Join(reasons, " ")
}
