package admin

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// authorizedOperations are the operations that a broker has reported as allowed on a resource (KIP-430).
type authorizedOperations []kmsg.ACLOperation

// denies reports whether an operation is known to be denied. Whoever has received the list may describe the
// resource, so a list without Describe means that the broker does not report the operations.
func (a authorizedOperations) denies(operation kmsg.ACLOperation) bool {
	return slices.Contains(a, kmsg.ACLOperationDescribe) && !slices.Contains(a, operation)
}
