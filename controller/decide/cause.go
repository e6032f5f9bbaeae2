package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Every record that changes a broker or a partition says why it was written (record.Caused): first
// the event, then its consequence. The records of an administrator's request are named after the
// request, unless there is a more specific cause.

// Consequences, for the cause of a partition's record.
const (
	preferredElection   = "preferred election"
	uncleanElection     = "unclean election"
	lastKnownElection   = "last known leader elected"
	recoveryElection    = "most complete replica elected"
	onlyReplicaElection = "only replica elected"
	chosenElection      = "chosen replica elected"
	reassigned          = "reassignment completed"
)

// Causes of fencing a broker that did not request it.
const (
	SessionExpired = "session expired"
	ProcessGone    = "process gone"
)

// because prefixes the causes of records with cause.
func because(records []record.Record, cause string) []record.Record {
	for _, rec := range records {
		explain(rec, cause)
	}
	return records
}

func explain(rec record.Record, cause string) {
	switch own := record.CauseOf(rec); {
	case own == "":
		record.SetCause(rec, cause)
	case own != cause && !strings.HasPrefix(own, cause+":"):
		record.SetCause(rec, cause+"; "+own)
	}
}

func ofBroker(id protocol.NodeID, what string) string { return fmt.Sprintf("broker %d: %s", id, what) }

// proposed describes why a leader proposes another ISR, and which records the joining replicas had
// to truncate.
func proposed(leader protocol.NodeID, before, after []protocol.NodeID, loss protocol.Loss) string {
	var parts []string
	if late := clusterstate.Without(before, after...); len(late) > 0 {
		parts = append(parts, "lag of "+list(late))
	}
	if back := clusterstate.Without(after, before...); len(back) > 0 {
		parts = append(parts, list(back)+" caught up")
	}
	if len(parts) == 0 {
		parts = append(parts, "recovered")
	}
	text := fmt.Sprintf("leader %d: %s", leader, strings.Join(parts, ", "))
	if !loss.IsZero() {
		text += "; lost: " + loss.String()
	}
	return text
}

func list(ids []protocol.NodeID) string {
	var texts []string
	for _, id := range slices.Sorted(slices.Values(ids)) {
		texts = append(texts, fmt.Sprint(id))
	}
	return strings.Join(texts, " and ")
}
