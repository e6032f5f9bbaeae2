// Package plans shows, saves and carries out a plan that moves replicas. Package admin makes the
// plans. Two families of commands use this package: the commands that reassign partitions, and
// klamm topic alter.
//
// Start reading at flags.go.
package plans
