package cli

import (
	"bytes"
	"errors"
	"regexp"
	"sync"
)

// ByteOrderMark is what some editors put at the start of a UTF-8 file.
const ByteOrderMark = "\ufeff"

// ErrUTF16 is the error for an input that IsUTF16 recognises.
var ErrUTF16 = errors.New("the input is UTF-16; save it as UTF-8, or convert it with iconv -f UTF-16 -t UTF-8")

// IsUTF16 looks for a byte order mark, or for a line of ASCII with a NUL beside each character.
func IsUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) || widenedASCII().Match(data)
}

var widenedASCII = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\x00?(?:[\t\r -~]\x00){3,}\n`) })
