// Package plans shows, saves and carries out a plan that moves replicas. Package admin makes the
// plans. Commands of two families use them: those that reassign partitions, and klamm topic alter.
//
// Start reading at flags.go.
package plans
