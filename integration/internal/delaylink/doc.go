// Package delaylink adds a round-trip time to the IPv4 packets between real processes.
//
// The kernel routes the packets to a TUN device. A Relay reads them there, holds each for half of
// the round trip, and writes it to the device of its destination. TCP is therefore end to end:
// a handshake and a refusal take a round trip, and the windows limit the rate. The devices have an
// MTU of 1,500 bytes, but pass up to 64 KiB at once with segmentation offload, which saves CPU time.
// The relay has no jitter or rate limit of its own. It does not use netem, which small kernels lack.
//
// AddHost attaches a network namespace. AddLoopback gives localhost a second, distant address, for
// processes that share one namespace. Both need Linux, root and iproute2. The devices and their
// routes end with the relay or its process.
//
// One goroutine reads each device, and one delivers the packets of each direction between two
// addresses. Start reading at relay.go.
package delaylink
