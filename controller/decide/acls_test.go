package decide

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestDeletionOfACLsIsLimitedByItsMatches(t *testing.T) {
	const stored = 100
	var acls []record.Record
	for i := range byte(stored) {
		acls = append(acls, &record.AccessControlEntry{ACLID: protocol.UUID{1, i}, ResourceType: 2, PatternType: 3, Operation: 3, PermissionType: 3})
	}
	img := imagetest.After(t, metadata.Empty(), acls...)
	everything := kmsg.DeleteACLsRequestFilter{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}
	for filters, wantRecords := range map[int]int{maxACLMatches / stored: stored, maxACLMatches/stored + 1: 0} {
		req := &kmsg.DeleteACLsRequest{Filters: slices.Repeat([]kmsg.DeleteACLsRequestFilter{everything}, filters)}
		if records, _ := DeleteACLs(img, req, Env{Authorizer: true}); len(records) != wantRecords {
			t.Errorf("%d filters delete %d ACLs, want %d", filters, len(records), wantRecords)
		}
	}
}
