// Package seeded lets a seed make every choice that Go's runtime otherwise makes by chance or by the real clock,
// within one bubble of testing/synctest. It also lets a test interrupt goroutines before their locks.
//
// It needs the build tag seeded, and the overlay that ./overlay generates from the installed toolchain.
// scripts/sim provides both. In other builds, IsExact is false and the functions do nothing.
package seeded
