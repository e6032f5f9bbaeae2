package decode

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/cmd/internal/jsontree"
	"github.com/klamm/klamm/internal/base/grammar"
)

// maxDecimalDigits limits the digits and the scale of a decimal, whose conversion takes more than linear time.
const maxDecimalDigits = 2000

// setLogical ignores a logical type that is unknown or does not fit, as the specification requires.
func (t *avroType) setLogical(v *jsontree.Value) {
	name, fits := v.MemberText("logicalType"), false
	switch name {
	case "decimal":
		t.precision, t.scale = wholeMember(v, "precision", maxDecimalDigits), wholeMember(v, "scale", 0)
		fits = (t.kind == avroBytes || t.kind == avroFixed) && t.precision > 0 && t.scale >= 0 && t.scale <= maxDecimalDigits
	case "big-decimal":
		fits = t.kind == avroBytes
	case "uuid":
		fits = t.kind == avroFixed && t.size == 16 // a string needs no conversion
	case "duration":
		fits = t.kind == avroFixed && t.size == 12
	case "date", "time-millis":
		fits = t.kind == avroInt
	default:
		fits = t.kind == avroLong && timeNotationOf(name).layout != ""
	}
	if fits {
		t.logical = name
	}
}

// timeNotation says how a number of units is written as a date or a time.
type timeNotation struct {
	layout string
	unit   time.Duration
}

const (
	day             = 24 * time.Hour
	timeOfDayLayout = "15:04:05.999999999"
	localLayout     = time.DateOnly + "T" + timeOfDayLayout
)

func timeNotationOf(logical string) timeNotation {
	switch logical {
	case "date":
		return timeNotation{time.DateOnly, day}
	case "time-millis":
		return timeNotation{timeOfDayLayout, time.Millisecond}
	case "time-micros":
		return timeNotation{timeOfDayLayout, time.Microsecond}
	}
	layout := time.RFC3339Nano
	if rest, ok := strings.CutPrefix(logical, "local-"); ok {
		logical, layout = rest, localLayout
	}
	switch logical {
	case "timestamp-millis":
		return timeNotation{layout, time.Millisecond}
	case "timestamp-micros":
		return timeNotation{layout, time.Microsecond}
	case "timestamp-nanos":
		return timeNotation{layout, time.Nanosecond}
	}
	return timeNotation{}
}

// The seconds of the years 1 to 9999, which the layouts can hold.
const firstSecond, lastSecond = -62135596800, 253402300799

func (n timeNotation) seconds(units int64) (seconds, nanos int64) {
	if n.unit == day {
		return units * int64(day/time.Second), 0 // a date has 32 bits
	}
	perSecond := int64(time.Second / n.unit)
	return units / perSecond, units % perSecond * int64(n.unit)
}

// append writes a number that the layout cannot hold as it is.
func (n timeNotation) append(out []byte, units int64) []byte {
	seconds, nanos := n.seconds(units)
	outsideDay := n.layout == timeOfDayLayout && (units < 0 || units >= int64(day/n.unit))
	if outsideDay || seconds < firstSecond || seconds > lastSecond {
		return strconv.AppendInt(out, units, 10)
	}
	return append(time.Unix(seconds, nanos).UTC().AppendFormat(append(out, '"'), n.layout), '"')
}

// parse reports false for a time that has more digits than the unit, or is out of its range.
func (n timeNotation) parse(text string) (units int64, ok bool) {
	at, err := time.Parse(n.layout, text)
	switch {
	case n.layout == timeOfDayLayout:
		at = at.AddDate(1970, 0, 0)
	case err != nil && strings.Count(text, "-") >= 2: // a date, and not a duration
		at, err = grammar.Time(text, time.Time{})
		if _, offset := at.Zone(); offset != 0 && n.layout != time.RFC3339Nano {
			return 0, false
		}
	}
	if n.unit == day {
		units = at.Unix() / int64(day/time.Second)
	} else {
		units = at.Unix()*int64(time.Second/n.unit) + int64(at.Nanosecond())/int64(n.unit)
	}
	return units, err == nil && time.Unix(n.seconds(units)).Equal(at)
}

func (n timeNotation) example() string {
	return time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC).Format(n.layout)
}

var durationFields = [...]string{"months", "days", "milliseconds"}

// appendLogical writes the bytes of a logical type. It reports false if they are not valid for it.
func (t *avroType) appendLogical(out, data []byte) ([]byte, bool) {
	switch t.logical {
	case "decimal":
		return appendDecimal(out, data, int64(t.scale))
	case "big-decimal":
		inner := avroReader{in: data}
		unscaled, scale := inner.take(inner.long()), inner.long()
		if inner.err == nil && len(inner.in) == 0 {
			return appendDecimal(out, unscaled, scale)
		}
	case "uuid":
		return fmt.Appendf(out, `"%x-%x-%x-%x-%x"`, data[:4], data[4:6], data[6:8], data[8:10], data[10:]), true
	case "duration":
		for i, name := range durationFields {
			out = fmt.Appendf(out, `%c"%s":%d`, "{,,"[i], name, binary.LittleEndian.Uint32(data[4*i:]))
		}
		return append(out, '}'), true
	}
	return out, false
}

// appendDecimal writes a big-endian two's complement with all digits of its scale.
func appendDecimal(out, data []byte, scale int64) ([]byte, bool) {
	if len(data) == 0 || len(data) > maxDecimalDigits*2/5 || scale < -maxDecimalDigits || scale > maxDecimalDigits {
		return out, false
	}
	n := new(big.Int).SetBytes(data)
	if data[0] >= 0x80 {
		n.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))), n)
		out = append(out, '-')
	}
	digits := n.String()
	switch {
	case scale == 0:
		return append(out, digits...), true
	case scale < 0:
		return fmt.Appendf(out, "%se%d", digits, -scale), true
	}
	digits = strings.Repeat("0", max(0, int(scale)+1-len(digits))) + digits
	point := len(digits) - int(scale)
	return fmt.Appendf(out, "%s.%s", digits[:point], digits[point:]), true
}

// parseDecimal reads a number, which may be in quotes, as unscaled × 10^−scale.
func parseDecimal(v *jsontree.Value) (unscaled *big.Int, scale int, ok bool) {
	mantissa, exponent, hasExponent := strings.Cut(strings.ToLower(strings.Trim(v.Source, `"`)), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	shift, err := strconv.ParseInt(exponent, 10, 16)
	if (hasExponent && err != nil) || len(mantissa) > 2*maxDecimalDigits || strings.ContainsAny(fraction, "+-") {
		return nil, 0, false
	}
	unscaled, ok = new(big.Int).SetString(whole+fraction, 10)
	return unscaled, len(fraction) - int(shift), ok
}

// logicalBytes is the reverse of appendLogical. It never rounds.
func (t *avroType) logicalBytes(v *jsontree.Value) (data []byte, ok bool) {
	switch t.logical {
	case "uuid":
		data, err := hex.DecodeString(strings.ReplaceAll(v.Text, "-", ""))
		return data, err == nil && len(data) == t.size
	case "duration":
		for _, name := range durationFields {
			member := v.Member(name)
			if member == nil {
				return nil, false
			}
			n, err := strconv.ParseUint(member.Source, 10, 32)
			if err != nil {
				return nil, false
			}
			data = binary.LittleEndian.AppendUint32(data, uint32(n))
		}
		return data, len(v.Items) == len(durationFields)
	}
	n, scale, ok := parseDecimal(v)
	if !ok {
		return nil, false
	}
	if t.logical == "big-decimal" {
		return binary.AppendVarint(appendAvroBytes(nil, twosComplement(n, 0)), int64(scale)), true
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(scale-t.scale, t.scale-scale))), nil)
	if scale <= t.scale {
		n.Mul(n, factor)
	} else if _, rest := n.QuoRem(n, factor, new(big.Int)); rest.Sign() != 0 {
		return nil, false
	}
	data = twosComplement(n, min(t.size, maxDecimalDigits))
	return data, len(strings.TrimPrefix(n.String(), "-")) <= t.precision && (t.kind == avroBytes || len(data) == t.size)
}

// twosComplement returns as few big-endian bytes as possible, but at least size.
func twosComplement(n *big.Int, size int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, max(size, n.BitLen()/8+1)))
	}
	data := twosComplement(new(big.Int).Not(n), size)
	for i := range data {
		data[i] = ^data[i]
	}
	return data
}
