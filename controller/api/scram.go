package api

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
)

func (h *handlers) alterUserScramCredentials(c call) completion {
	req := c.body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	for i := range req.Upsertions { // copy them, because the frame is reused before the decision
		u := &req.Upsertions[i]
		u.Salt, u.SaltedPassword = bytes.Clone(u.Salt), bytes.Clone(u.SaltedPassword)
		wire.ScramKeys.Detach(&u.UnknownTags)
	}
	deadline := c.received.Add(requestTimeout)
	return change(h, c, "SCRAM credentials altered", deadline, h.Controller.AlterUserScramCredentials(req, c.caller.String(), deadline))
}
