// Package balancer plans the automatic moves of replicas (package balancerstate).
//
// A replica is replaced only after its broker has been down for a delay (klamm.balancer.replace.after.ms).
// Every broker measures how long the others have been down (history.go), so a restart or a change of planner
// can only lengthen that delay. The unfenced broker with the lowest ID is the planner. In each pass it asks
// the brokers about their disks (survey.go), and then decides, without I/O, in this order:
//
//  1. It cancels or changes the moves in progress that cannot complete (supervise.go).
//  2. It replaces the replicas that have been down for the whole delay (repair.go).
//  3. If nothing can be repaired, it continues or makes a plan (plan.go) that relieves full disks (relief.go),
//     or spreads partitions over racks and evens out the brokers (evenness.go). Package balance chooses the moves.
//
// A plan is kept until it ends, because planning anew from sizes that moves are changing would oscillate.
// Repairs need no plan, since they never reverse. Moves start in waves (pass.go), each into
// a log directory that has room (directories.go).
//
// The controller checks every step again, and completes the moves. This package deletes no log. The broker of
// a replaced replica deletes that replica's log once the new replica has synced its records
// (broker/replica/departure.go).
//
// Run owns the planner. Service.mu is a leaf. Start reading at planner.decide.
package balancer
