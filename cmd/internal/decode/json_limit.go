package decode

import "fmt"

// jsonLimit returns the most JSON that Avro or Protobuf data may become. A record of the default
// max.message.bytes may grow 32-fold, because a null of one byte is printed with its field's name.
func jsonLimit(data []byte) int { return max(32<<20, len(data)+8<<20) }

func errJSONLimit(limit int) error {
	return fmt.Errorf("its JSON would have more than %d MiB", limit>>20)
}

// reserveJSON returns the buffer with room for size more bytes and one number, or fails beyond the limit.
// It doubles the buffer, because the small steps of append would leave four times its size as garbage.
func reserveJSON(out []byte, size, limit int) ([]byte, error) {
	const numberBytes = 64
	needed := len(out) + size
	if needed > limit {
		return out, errJSONLimit(limit)
	}
	if needed+numberBytes <= cap(out) {
		return out, nil
	}
	capacity := max(2*cap(out), needed+needed/8)
	if capacity > limit/2 {
		capacity = limit
	}
	return append(make([]byte, 0, capacity+numberBytes), out...), nil
}
