//go:build !linux

package nodecmd

func raiseTimerSlack() {}
