package admin

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestUnreportedOperationsAreNotDenied(t *testing.T) {
	const describe, read = 1 << kmsg.ACLOperationDescribe, 1 << kmsg.ACLOperationRead
	for bits, want := range map[int32]bool{math.MinInt32: false, 0: false, describe | read: false, describe: true} {
		if got := authorizedOperations(kadm.DecodeACLOperations(bits)).denies(kmsg.ACLOperationRead); got != want {
			t.Errorf("the operations %#x deny Read: %t, want %t", bits, got, want)
		}
	}
}
