//go:build seeded

package seeded

import "runtime"

// IsExact reports whether the binary was built with the overlay.
const IsExact = true

// Next seeds the next bubble. GOMAXPROCS must be 1, and no other seeded bubble may run. The bubble's time also
// passes while a goroutine waits for a mutex, so the holder may sleep.
//
// beforeLock, if set, is called with the return address of each call of Lock and RLock. It may yield or sleep.
// It must ignore the locks of libraries, because they guard caches that earlier runs have filled.
func Next(seed uint64, beforeLock func(caller uintptr)) { runtime.SeededNext(seed, beforeLock) }

// Exempt keeps the calling goroutine from being interrupted. The goroutines that it starts are not exempt.
func Exempt() { runtime.SeededExempt() }

// IsInterruptible reports whether the calling goroutine is in the seeded bubble, and is not exempt.
func IsInterruptible() bool { return runtime.SeededIsInterruptible() }
