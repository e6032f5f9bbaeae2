// Package repair restores damaged replicas from other brokers, and keeps them from leading meanwhile.
//
// Package storage finds the damage, lists it, and patches the segments (Store.Repair). Package
// replica supplies a snapshot of the online replicas (broker/replica/heal.go). This package decides
// what to do about each of them, twice a second while anything is wrong:
//
//  1. A replica that is damaged or on a full disk withdraws from elections, if another can
//     lead (withdraw.go).
//  2. A damaged replica fetches the damaged offsets from the other replicas, with a backoff after
//     each attempt (service.go, source.go).
//  3. A replica that has recovered, or that the partition needs, becomes electable again. A coordinator's
//     replica first gives up the leadership that it had during the repair (coordinators.go).
//
// A replica withdraws by reporting its directory as lost (KIP-858). Any controller, Kafka's too, then
// moves the leadership and does not elect it, and the metadata remembers that across restarts. The
// replica keeps following and can rejoin the ISR. A withdrawal stores nothing locally.
//
// An operator can discard the damaged offsets that no other replica can supply (discard.go). That
// repair runs on the goroutine of the request. It records a loss for each replica that it does not
// ask for the records, because such a replica can return with them.
//
// Goroutines: Run, one for each of up to four repairs, and one for each broker that is asked for its
// free space. They hold no lock during a call into another package.
//
// Difference from Kafka: Kafka neither repairs a damaged replica nor withdraws it from elections.
//
// Start reading at Service.round, then condition.nextStep.
package repair
