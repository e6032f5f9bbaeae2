// Package system has the calls that differ between Unix and Windows.
//
// A node needs Unix: it renames open files, syncs directories and compares error numbers. On Windows, klamm compiles so
// that its client commands work, and so that importing it does not break a program. What only a node calls returns
// the error of CheckNode there, or a neutral value.
package system
