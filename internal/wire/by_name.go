package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// OffsetFetchByName is an OffsetFetch in the versions without topic IDs.
type OffsetFetchByName struct{ *kmsg.OffsetFetchRequest }

// MaxVersion implements kmsg.Request.
func (OffsetFetchByName) MaxVersion() int16 { return 9 }

// OffsetCommitByName is an OffsetCommit in the versions without topic IDs.
type OffsetCommitByName struct{ *kmsg.OffsetCommitRequest }

// MaxVersion implements kmsg.Request.
func (OffsetCommitByName) MaxVersion() int16 { return 9 }

// FetchByName is a Fetch in the versions without topic IDs (KIP-516).
type FetchByName struct{ *kmsg.FetchRequest }

// MaxVersion implements kmsg.Request.
func (FetchByName) MaxVersion() int16 { return 12 }
