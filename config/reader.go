package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/base/saturate"
)

// reader returns typed values and collects errors and warnings, so that one
// start shows all mistakes.
type reader struct {
	file   string
	values map[string]properties.Property
	// references holds the original text of the values that a provider resolved.
	references map[string]string
	wrong      map[string]bool // keys that failed; their consequences are not reported
	errs       []error
	warnings   []Warning
	guards     []string // messages of the guards that stop the start
	provided   []string // values from providers, in upper case
	// locate is ClientFile.Locate, and may be nil.
	locate func(path string) string
}

// fail reports an invalid value.
func (r *reader) fail(key, format string, args ...any) {
	r.wrong[key] = true
	r.errs = append(r.errs, errors.New(r.message(key, format, args)+r.pluginAdvice(key)))
}

// warn reports a questionable value that does not stop the start.
func (r *reader) warn(key, format string, args ...any) {
	r.warnings = append(r.warnings, Warning{key, r.message(key, format, args)})
}

// note is warn without the value, for keys that may hold a secret.
func (r *reader) note(key, text string) {
	r.warnings = append(r.warnings, Warning{r.shownKey(key), r.source(key) + ": " + text})
}

// message describes a problem with a value, without showing a secret. If a provider
// supplied the value, it shows the reference and hides args, which may contain parts of it.
func (r *reader) message(key, format string, args []any) string {
	value, secrets := r.values[key].Value, r.provided
	text, provided := r.references[key]
	if provided {
		value = text
	}
	joined := secretSetting().MatchString(value)
	if provided || (joined && !IsSecret(key)) {
		args = slices.Repeat([]any{hidden{}}, len(args))
	}
	switch {
	case !r.set(key):
		value = " is not set"
	case IsSecret(key) && reference().FindString(value) != value:
		value, secrets = "="+hiddenText, append(slices.Clip(secrets), strings.ToUpper(trim(value)))
	case joined:
		value = "=" + HideSecrets(value)
	default:
		value = "=" + value
	}
	// A message about one key may quote the listener names or the ID of another.
	for i, arg := range args {
		text := strings.ToUpper(fmt.Sprint(arg))
		if slices.ContainsFunc(secrets, func(secret string) bool { return len(secret) >= minSecretLength && strings.Contains(text, secret) }) {
			args[i] = hidden{}
		}
	}
	return r.source(key) + value + ": " + fmt.Sprintf(format, args...)
}

// minSecretLength keeps a provided value such as "1" from hiding unrelated text.
const minSecretLength = 4

type hidden struct{}

// Format prints a placeholder for every verb.
func (hidden) Format(f fmt.State, _ rune) { fmt.Fprint(f, hiddenText) }

// source names a key and the line, variable or flag that sets it.
func (r *reader) source(key string) string {
	p, ok := r.values[key]
	switch {
	case !ok, p.Line == properties.LineProgram:
		return r.file + ": " + key
	case p.Line == properties.LineVariable:
		return envName(key)
	case p.Line == properties.LineBitnami:
		return envName(bitnamiPrefix + key)
	case p.Line == properties.LineDerived:
		return "(derived from KAFKA_ADVERTISED_LISTENERS) " + key
	case p.Line == properties.LineImage:
		return "(chosen by the image) " + key
	case p.Line == 0:
		return "--override " + key
	}
	key = r.shownKey(key)
	if quoted := strconv.QuoteToASCII(key); quoted != `"`+key+`"` {
		key = quoted // shows invisible characters
	}
	return fmt.Sprintf("%s:%d: %s", r.file, p.Line, key)
}

// lookup is the Lookup of the valid values.
func (r *reader) lookup(name string) (string, bool) {
	p, ok := r.values[name]
	return p.Value, ok && !r.wrong[name]
}

// checkAll looks at every known key that is set, read or not: Kafka does not
// start with a wrong value either, and a mistake in a key that is not used yet
// should not wait until it is.
func (r *reader) checkAll() {
	for _, key := range slices.Concat(brokerKeys, klammKeys, policyKeys) {
		p, ok := r.values[key.Name]
		switch {
		case !ok && key.Required && key.Name != "node.id":
			r.fail(key.Name, "expected %s", key.describe())
		case ok && !r.wrong[key.Name]:
			if _, err := key.Parse(p.Value); err != nil {
				r.fail(key.Name, "%v; expected "+key.describe(), err)
			}
		}
	}
}

// describe says what a key takes.
func (k *Key) describe() string {
	kind := map[Type]string{
		Boolean: "true or false", Int: "a 32-bit number", Long: "a 64-bit number", Short: "a 16-bit number",
		Double: "a number", List: "a list, separated by commas", String: "a string", Class: "a class name", Password: "a string",
	}[k.Type]
	if k.Valid == nil {
		return kind
	}
	return kind + ", " + k.Valid.String()
}

// value returns a key's value or default. The default also replaces an invalid value, which has
// been reported, so that reading can continue.
func (r *reader) value(name string) Value {
	p, set := r.values[name]
	return staticIndex[name].valueOr(p.Value, set && !r.wrong[name])
}

// valueOr parses a text that has been validated, or the default if the key is not set.
func (k *Key) valueOr(text string, set bool) Value {
	var value Value
	switch {
	case set:
		value, _ = k.Parse(text)
	case !k.Null && !k.Required:
		value, _ = k.parse(k.Default)
	}
	return value
}

func (r *reader) set(name string) bool {
	_, ok := r.values[name]
	return ok
}

func (r *reader) text(name string) string { return r.value(name).Text }

func (r *reader) flag(name string) bool { return r.value(name).Bool }

func (r *reader) long(name string) int64 { return r.value(name).Int }

func (r *reader) int32(name string) int32 { return int32(r.value(name).Int) }

// list drops repetitions, as Kafka does.
func (r *reader) list(name string) []string {
	var items []string
	for _, item := range r.value(name).List {
		if !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	return items
}

// duration reads a time. A time that is too long to represent, such as Kafka's way to say never,
// becomes the longest duration. Every negative number stands for -1.
func (r *reader) duration(name string, unit time.Duration) time.Duration {
	return saturate.Duration(max(r.long(name), -1), unit)
}

func (r *reader) ms(name string) time.Duration { return r.duration(name, time.Millisecond) }

// positiveMs reads a time that must pass.
func (r *reader) positiveMs(name string) time.Duration {
	d := r.ms(name)
	if d <= 0 && !r.wrong[name] {
		r.fail(name, "expected at least 1")
	}
	return d
}

// timeout reads a time, and falls back to the default if it is not positive.
func (r *reader) timeout(name string) time.Duration {
	if d := r.ms(name); d > 0 {
		return d
	}
	fallback := Layers{}.brokerInt(name)
	r.warn(name, "expected at least 1; using the default, %d", fallback)
	return saturate.Millis(fallback)
}

// bufferSize reads the size of a socket buffer. It is -1, the system's choice,
// unless the key is set.
func (r *reader) bufferSize(name string) int {
	if !r.set(name) {
		return -1
	}
	size := int(r.long(name))
	if size > 0 {
		r.warn(name, "a fixed buffer limits a connection to about this much in each round trip; remove the key to let the system size the buffer")
	}
	return size
}

// minSegmentBytes is the least segment.bytes of a topic.
const minSegmentBytes = 1 << 20

// segmentBytes reads the segment size of an internal topic. Kafka accepts a size with which the topic
// cannot be created, and a node whose topic exists already must still start.
func (r *reader) segmentBytes(name string) int32 {
	bytes := r.int32(name)
	if bytes < minSegmentBytes && !r.wrong[name] {
		r.warn(name, "is below the least size of a segment; using %d", minSegmentBytes)
	}
	return max(bytes, minSegmentBytes)
}
