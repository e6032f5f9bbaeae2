// Package settings reads the SASL keys of one mechanism, with the types and defaults of
// package config. A Reader keeps the first error, so a caller reads all its keys and then
// checks Err once.
package settings

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/config"
)

// Reader reads the keys of one mechanism, on a listener or in a client's properties.
type Reader struct {
	get       config.Lookup
	listener  string // in lower case; empty for a command-line client
	mechanism string // in lower case
	err       error
}

// New returns a Reader. get has already resolved the listener's prefix.
func New(get config.Lookup, listener, mechanism string) *Reader {
	return &Reader{get: get, listener: strings.ToLower(listener), mechanism: strings.ToLower(mechanism)}
}

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// Failf records an error unless there is one already.
func (r *Reader) Failf(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// Name returns the full name of a key that a node reads only with the mechanism's prefix.
func (r *Reader) Name(key string) string {
	if r.listener == "" {
		return key
	}
	return "listener.name." + r.listener + "." + r.mechanism + "." + key
}

// Own returns the value of the key that Name spells, without a default.
func (r *Reader) Own(key string) (string, bool) {
	if r.listener != "" {
		key = r.mechanism + "." + key
	}
	return r.lookup(key)
}

// Raw returns the value with the mechanism's prefix, or else the one without. A blank value
// counts as unset.
func (r *Reader) Raw(key string) (string, bool) {
	if value, ok := r.Own(key); ok {
		return value, true
	}
	return r.lookup(key)
}

func (r *Reader) lookup(key string) (string, bool) {
	value, _ := r.get(key)
	value = strings.TrimSpace(value)
	return value, value != ""
}

func (r *Reader) value(name string) config.Value {
	key, ok := config.BrokerKey(name)
	if !ok {
		panic("settings: " + name + " is not a broker key")
	}
	raw, ok := r.Raw(name)
	if !ok {
		if key.Default == "" {
			return config.Value{}
		}
		raw = key.Default
	}
	value, err := key.Parse(raw)
	if err != nil {
		r.Failf("%w", err)
	}
	return value
}

// Text returns a string, class or password.
func (r *Reader) Text(key string) string { return r.value(key).Text }

// List returns a list.
func (r *Reader) List(key string) []string { return r.value(key).List }

// Bool returns a boolean.
func (r *Reader) Bool(key string) bool { return r.value(key).Bool }

// Fraction returns a number between 0 and 1.
func (r *Reader) Fraction(key string) float64 {
	f := r.value(key).Double
	if !(0 <= f && f <= 1) {
		r.Failf("%s is %v; it must be between 0 and 1", key, f)
	}
	return f
}

// Duration returns a number of units, or 0 for a key that has no value. Values above a
// century are cut to that.
func (r *Reader) Duration(key string, unit time.Duration) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	n := r.value(key).Int
	if n < 0 {
		r.Failf("%s is %d; it must not be negative", key, n)
	}
	return time.Duration(min(n, int64(century/unit))) * unit
}

// CheckClass fails if the key names a class other than those that klamm has built in.
func (r *Reader) CheckClass(key string, builtIn ...string) {
	class, ok := r.Raw(key)
	if !ok || slices.Contains(builtIn, class) {
		return
	}
	if _, own := r.Own(key); own {
		key = r.Name(key)
	}
	r.Failf("%s: klamm cannot load the Java class %s; remove the key, or use %s%s", key, class, strings.Join(builtIn, " or "), config.PluginAdvice(class))
}
