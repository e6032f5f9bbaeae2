// Package damage finds the parts of a segment that cannot be trusted.
//
// A Scan checks framing, CRCs and the two fields outside the CRC, base offset and leader
// epoch. Unlike a segment.Scanner it continues after an invalid batch, so it can report each
// damaged Range by its bytes and by the offsets that another replica must supply.
package damage
