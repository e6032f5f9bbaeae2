package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestACLListTakesOnePrincipal(t *testing.T) {
	for _, line := range []string{"acl list User:alice --principal User:bob", "acl list User:bob users/alice"} {
		expectOutput(t, strings.Fields(line), 2, `takes one principal, but got "User:bob" and "User:alice"`)
	}
}

func TestMistakesWithARunningNodeAreNamed(t *testing.T) {
	const key = "sasl.oauthbearer.jwks.endpoint.url"
	n := startDev(t, t.TempDir(), "--override", key+"=http://u:SECRET@localhost/keys")
	n.expect(t, 0, "config unset brokers/1 "+key+" --dry-run --json", `"value": null`, `"sensitive": true`)
	n.expect(t, 1, "backup status", "the backup is off")

	n.expect(t, 0, "topic create orders")
	const reset = " --to start --topic orders"
	undo, saved := filepath.Join(t.TempDir(), "undo.json"), filepath.Join(t.TempDir(), "saved.csv")
	n.expect(t, 0, "group reset-offsets billing --yes --save-undo "+undo+reset)
	n.expect(t, 2, "group reset-offsets billing --yes --save-undo "+undo+reset, "keep "+undo, "without --save-undo")
	n.expect(t, 0, "group save-offsets bil* -o "+saved)
	n.expect(t, 0, "group reset-offsets --all --yes --from-file "+saved, `for group "billing"`)

	n.expect(t, 1, "topic delete __consumer_offsets --dry-run", "would lose the offsets of groups")
	n.expect(t, 1, "topic delete-records __consumer_offsets --before end --yes", "only its coordinator removes records")

	// The groups are then in the wrong partitions.
	n.expect(t, 0, "config set brokers klamm.policy.exempt.topics=__consumer_offsets")
	n.expect(t, 0, "topic alter __consumer_offsets --partitions 53 --yes")
	n.expect(t, 0, "group reset-offsets billing --yes"+reset)

	const noPattern = `takes no pattern, so it does not change the 1 group(s) that match, such as "billing"`
	n.expect(t, 2, "group reset-offsets bil*"+reset, noPattern)
	n.expect(t, 2, "group reset-offsets bil* --yes --from-group billing", noPattern)
	n.expect(t, 2, "group reset-offsets bil* --yes --from-file "+saved, noPattern)
	n.expect(t, 0, "group reset-offsets bil* --yes"+reset, noPattern, `the new group "bil*"`)
	n.expect(t, 0, "group reset-offsets bil* --yes --from-group billing", `for group "bil*"`)
}
