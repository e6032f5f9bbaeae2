// Package restore plans and drives the restore of topics from a recovery point. The leaders load the
// records themselves (broker/internal/restore). This package only reads the bucket.
//
// A restored topic has an origin in the metadata (metadata.Origin), which names the recovery point
// and the state of the restore. Plan.Run takes these steps:
//
//  1. Create the topics with their origin in the state "loading", in which they refuse clients.
//  2. Wait until the current leader of each partition has loaded it.
//  3. Write the groups' offsets for the topics that are still loading.
//  4. For a whole cluster, add the group configs, users, quotas and ACLs that the cluster lacks.
//  5. Advance the topics to "copying", and wait until they serve.
//
// The origins are the only state that a restore keeps. A later plan uses the recovery point that
// they name, and each step can be repeated. The topics are opened to clients last, so no client sees
// a topic without its group offsets and ACLs. For the same reason, repeating a finished restore
// changes nothing.
//
// With Options.AcceptMissing, the plan reads each partition as its leader will (point.Backup.Salvage).
// Only the topics in which it finds gaps get an origin that allows gaps.
//
// Start reading at NewPlan.
package restore
