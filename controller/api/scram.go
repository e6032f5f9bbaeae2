package api

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
)

func (h *handlers) alterUserScramCredentials(c call) completion {
	req := c.body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	for i := range req.Upsertions { // a stored credential must not keep the whole request in memory
		u := &req.Upsertions[i]
		u.Salt = bytes.Clone(u.Salt)
		if keys, ok := wire.ScramKeys.Lookup(&u.UnknownTags); ok {
			wire.ScramKeys.Set(&u.UnknownTags, bytes.Clone(keys))
		}
	}
	deadline := c.received.Add(requestTimeout)
	return change(h, c, "SCRAM credentials altered", deadline, h.Controller.AlterUserScramCredentials(req, c.caller.String(), deadline))
}
