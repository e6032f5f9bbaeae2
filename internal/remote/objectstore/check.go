package objectstore

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// StallTimeout is how long a request may make no progress.
const StallTimeout = 15 * time.Second

// ErrChecksum means that the bytes of a Put did not match their checksum.
var ErrChecksum = errors.New("the content does not match its checksum")

// CheckKey refuses a key that some store cannot hold. Elements that begin with a dot are reserved
// for the stores' own use. In addition, no key may be the folder of another.
func CheckKey(key string) error {
	if !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl) || strings.Contains(key, `\`) {
		return fmt.Errorf("the key %q contains a backslash, a control character or invalid UTF-8", key)
	}
	for element := range strings.SplitSeq(key, "/") {
		if element == "" || element[0] == '.' {
			return fmt.Errorf("the key %q has an element that is empty or begins with a dot", key)
		}
	}
	return nil
}

// CheckRange refuses invalid arguments of Get.
func CheckRange(key string, position, length int64) error {
	if position < 0 || length < ToEnd || length > math.MaxInt64-position {
		return fmt.Errorf("invalid range of %d bytes at position %d of %q", length, position, key)
	}
	return CheckKey(key)
}

// Check refuses a negative limit, and a prefix with which no key can begin.
func (q Query) Check() error {
	if q.Limit < 0 || CheckKey(q.Prefix+"x") != nil {
		return fmt.Errorf("invalid query for the prefix %q with limit %d", q.Prefix, q.Limit)
	}
	return nil
}

// CopyTo writes the body to w, and then fails if its size or its CRC was wrong.
func (b Body) CopyTo(w io.Writer) error {
	crc := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	buffer := make([]byte, min(max(b.Size, 1), 256<<10))
	n, err := io.CopyBuffer(io.MultiWriter(crc, w), io.NewSectionReader(b.ReaderAt, 0, b.Size), buffer)
	switch {
	case err != nil:
		return err
	case n != b.Size:
		return fmt.Errorf("the content has %d of %d bytes: %w", n, b.Size, io.ErrUnexpectedEOF)
	case crc.Sum32() != b.CRC32C:
		return ErrChecksum
	}
	return nil
}
