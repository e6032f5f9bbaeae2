package wire

import "github.com/twmb/franz-go/pkg/kerr"

// IsRetriable reports whether franz-go lists an error code as retriable. It returns false for 0, and for
// a code that franz-go does not know, because franz-go treats such a code as UNKNOWN_SERVER_ERROR.
//
// The type parameter admits protocol.Error, which this package may not import.
func IsRetriable[Code ~int16](code Code) bool {
	return kerr.IsRetriable(kerr.ErrorForCode(int16(code)))
}
