// Package textfile reads the text files that operators write or save, in the forms that editors,
// spreadsheets and Windows give them: with a byte order mark, in UTF-16, or with other line ends.
package textfile

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// EscapesNote begins a file of client properties that has Java's escapes, whatever its keys are.
const EscapesNote = "# Backslashes are escapes"

// Read returns a text of at most limit bytes in UTF-8, with LF line ends and without byte order
// marks. Any line may start with one, because files get concatenated.
func Read(r io.Reader, limit int) (string, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return "", err
	}
	if len(data) > limit {
		return "", fmt.Errorf("the file has more than %d bytes", limit)
	}
	text := DecodeUTF16(data)
	if strings.Contains(text, "\x00") {
		return "", errors.New("the file is binary, or UTF-16 without a byte order mark; save it as UTF-8")
	}
	if !utf8.ValidString(text) {
		return "", errors.New("the file is neither UTF-8 nor UTF-16; save it as UTF-8")
	}
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	return strings.ReplaceAll(strings.TrimPrefix(text, "\ufeff"), "\n\ufeff", "\n"), nil
}

// DecodeUTF16 converts data to UTF-8 if it starts with a UTF-16 byte order mark, as files written
// by Windows PowerShell do. It keeps the mark.
func DecodeUTF16(data []byte) string {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(data) < 2 || len(data)%2 != 0 || order.Uint16(data) != 0xfeff {
			continue
		}
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		return string(utf16.Decode(units))
	}
	return string(data)
}

// DecodeJSON decodes a text that is one JSON value. Its errors name the line, and no Go type. It
// refuses a key that an object has twice, and with strict the fields that T lacks.
func DecodeJSON[T any](text string, strict bool) (value T, _ error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	if strict {
		decoder.DisallowUnknownFields()
	}
	lineAt := func(offset int64) int { return 1 + strings.Count(text[:min(int(offset), len(text))], "\n") }
	err := decoder.Decode(&value)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return value, fmt.Errorf("line %d is not valid JSON: %w", lineAt(max(0, syntax.Offset-1)), err)
	}
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		what := "the file"
		if mismatch.Field != "" {
			what = strconv.Quote(mismatch.Field[strings.LastIndexByte(mismatch.Field, '.')+1:]) // the path has the names of embedded types
		}
		return value, fmt.Errorf("line %d: %s has a JSON %s where %s is expected", lineAt(mismatch.Offset), what, mismatch.Value, jsonKind(mismatch.Type.Kind()))
	}
	switch {
	case errors.Is(err, io.EOF):
		return value, errors.New("the file is empty")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return value, errors.New("the file ends within its JSON, so it may have been cut off")
	case err != nil:
		return value, errors.New(strings.TrimPrefix(err.Error(), "json: "))
	}
	if rest := strings.TrimLeft(text[decoder.InputOffset():], " \t\n"); rest != "" {
		return value, fmt.Errorf("line %d: more text follows the JSON", lineAt(int64(len(text)-len(rest))))
	}
	decoder = json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if key, found := repeatedKey(decoder, strict); found {
		return value, fmt.Errorf("line %d: an object has the key %q twice; merge the two, or remove one", lineAt(decoder.InputOffset()), key)
	}
	return value, nil
}

// repeatedKey reads a valid value, and stops after the first key that an object has twice. With
// onlyFields, case does not count, as it does not when a field is decoded.
func repeatedKey(decoder *json.Decoder, onlyFields bool) (key string, found bool) {
	token, _ := decoder.Token() // the text has been decoded once, so there are no errors
	opening, nested := token.(json.Delim)
	if !nested {
		return "", false
	}
	seen := make(map[string]bool)
	for decoder.More() {
		if opening == '{' {
			token, _ = decoder.Token()
			key, _ = token.(string)
			if onlyFields {
				key = strings.ToLower(key)
			}
			if seen[key] {
				return key, true
			}
			seen[key] = true
		}
		if key, found = repeatedKey(decoder, onlyFields); found {
			return key, true
		}
	}
	_, _ = decoder.Token() // the closing bracket
	return "", false
}

func jsonKind(kind reflect.Kind) string {
	switch kind {
	case reflect.Slice:
		return "an array"
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	}
	return "a whole number in its range"
}
