package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// Compact returns an equal request that keeps at most twice its encoded size alive, given that req
// was decoded from a buffer of bufferBytes.
//
// kmsg's byte fields and unknown tagged fields refer to that buffer. Most of it may be no part of the
// request, such as trailing bytes or the earlier values of a repeated tag. A queue that counts encoded
// sizes would not see that memory.
func Compact(req kmsg.Request, bufferBytes int) (kmsg.Request, error) {
	encoded, err := Append(nil, req)
	if err != nil || 2*len(encoded) >= bufferBytes {
		return req, err
	}
	compact := kmsg.RequestForKey(req.Key())
	compact.SetVersion(req.GetVersion())
	return compact, compact.ReadFrom(encoded)
}
