package metadatapage

import (
	"testing"
)

func TestHelpNamesTheEnforcedPermissions(t *testing.T) {
	if want := Call.Needs.String(); Permissions != want {
		t.Errorf("Permissions is %q, want %q", Permissions, want)
	}
}
