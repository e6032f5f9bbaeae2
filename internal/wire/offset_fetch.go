package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// OffsetFetchByName is an OffsetFetch in the versions without topic IDs.
type OffsetFetchByName struct{ *kmsg.OffsetFetchRequest }

// MaxVersion implements kmsg.Request.
func (OffsetFetchByName) MaxVersion() int16 { return 9 }
