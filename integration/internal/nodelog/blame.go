package nodelog

import (
	"slices"
	"strings"
)

// clientFaults are the whole messages with which a healthy node reports what a client has done wrong. If that
// client is another node, the other node also warns that its requests have failed, which does fail the test.
// An invalid request is not listed, because the sender of a ping or of an optional request would stay silent.
var clientFaults = []string{
	"denied a request",
	"SASL authentication failed",
	"TLS handshake failed",
}

// The names of the refusals between nodes, which are the beginnings of their messages.
const (
	DeniedNodeRequest   = "denied a request that only nodes may make"
	DeniedByAnotherNode = "another node denied this broker's request"
	RefusedRaft         = "refused a Raft connection"
	RefusedInquiry      = "a voter refused this node's inquiry"
)

var nodeRefusals = []string{DeniedNodeRequest, DeniedByAnotherNode, RefusedRaft, RefusedInquiry}

func blamesClient(message string) bool { return slices.Contains(clientFaults, message) }

// isDeclaredBy reports whether a text of Expect excuses the warning.
func (w warning) isDeclaredBy(text string) bool {
	for _, name := range nodeRefusals {
		if strings.HasPrefix(w.subject.Message, name) {
			return text == name
		}
	}
	return strings.Contains(w.line, text)
}
