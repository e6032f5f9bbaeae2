package memstore

import "slices"

// Archive moves an object to a storage class that refuses a Get, until the next Put of its key.
// It reports whether the object exists.
func (s *Store) Archive(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, found := s.objects.Get(key)
	if found {
		o.archived = true
		s.objects.Set(key, o)
	}
	return found
}

// Corrupt inverts one byte of an object, and keeps its size and time. It reports whether that byte
// exists. Unlike a Put, it causes no conflict.
func (s *Store) Corrupt(key string, position int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, _ := s.objects.Get(key)
	if position < 0 || position >= int64(len(o.data)) {
		return false
	}
	o.data = slices.Clone(o.data) // Open readers share the old bytes.
	o.data[position] ^= 0xff
	s.objects.Set(key, o)
	return true
}
