package admin

import "testing"

func TestEncodingsSayWhatADecoderHasLeftEncoded(t *testing.T) {
	framed := []byte("\x00\x00\x00\x00\x01a")
	for name, c := range map[string]struct {
		record     Record
		key, value Encoding
	}{
		"without a decoder":        {Record{Key: framed, Value: framed}, NotEncoded, NotEncoded},
		"a decoded key":            {Record{KeySchema: &Schema{}, DecodedKey: []byte("1"), ValueSchema: &Schema{}}, NotEncoded, Encoded},
		"a key that may be a long": {Record{KeySchema: &Schema{Encoding: MaybeEncoded}, Value: framed, DecodeError: "e"}, MaybeEncoded, NotEncoded},
		"an error without schemas": {Record{Key: []byte("k"), Value: framed, DecodeError: "e"}, NotEncoded, Encoded},
	} {
		if key, value := c.record.Encodings(); key != c.key || value != c.value {
			t.Errorf("%s: got %v and %v, want %v and %v", name, key, value, c.key, c.value)
		}
	}
}
