//go:build !seeded

package seeded

// IsExact reports whether the binary was built with the overlay.
const IsExact = false

// Next does nothing without the overlay.
func Next(seed uint64, beforeLock func(caller uintptr)) {}

// Exempt does nothing without the overlay.
func Exempt() {}

// IsInterruptible is false without the overlay. A goroutine that slept with a mutex would stop the bubble's clock.
func IsInterruptible() bool { return false }
