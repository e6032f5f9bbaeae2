// Package linux has the system calls that the tests need and that only Linux has. Elsewhere they fail or have no
// effect, so that the tests still compile there, and make lint works on a Mac.
package linux
