package nodecmd

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
)

func newLogger(out io.Writer, level, format string) (zerolog.Logger, error) {
	parsed, err := zerolog.ParseLevel(level)
	if err != nil || level == "" {
		return zerolog.Nop(), cli.Usagef("--log-level %q: expected debug, info, warn or error", level)
	}
	out = termsafe.Unwrap(out) // the text format has colours, and escapes its values itself
	switch {
	case format == "text", format == "auto" && cli.IsTerminal(out):
		out = textWriter(out)
	case format == "json", format == "auto":
		out = termsafe.NewWriter(out)
	default:
		return zerolog.Nop(), cli.Usagef("--log-format %q: expected json, text or auto", format)
	}
	// The process's level, not this logger's: it can be set anew at run time, to a
	// louder one too (BROKER_LOGGER).
	zerolog.SetGlobalLevel(parsed)
	return zerolog.New(out).Hook(zerolog.HookFunc(addTimestamp)), nil
}

// addTimestamp adds the time in RFC 3339 with milliseconds.
func addTimestamp(e *zerolog.Event, _ zerolog.Level, _ string) {
	e.Str(zerolog.TimestampFieldName, time.Now().Format("2006-01-02T15:04:05.000Z07:00"))
}

// durationFields are the log fields that hold milliseconds and do not say so in
// their names.
var durationFields = []string{"after", "took", "uptime", "waited"}

// addUnits gives durations a unit in the text format. In JSON they stay numbers.
func addUnits(fields map[string]any) error {
	for _, name := range durationFields {
		if ms, ok := fields[name].(json.Number); ok {
			if d, err := time.ParseDuration(ms.String() + "ms"); err == nil {
				fields[name] = strings.Replace(d.Round(time.Microsecond).String(), "µ", "u", 1)
			}
		}
	}
	return nil
}

func textWriter(out io.Writer) io.Writer {
	// zerolog quotes string fields, but neither the message nor all that a list can hold.
	return zerolog.ConsoleWriter{
		Out: out, TimeFormat: "15:04:05.000", NoColor: !cli.IsTerminal(out),
		FormatFieldValue: func(value any) string { return termsafe.Line(fmt.Sprintf("%s", value)) },
		FormatPrepare: func(fields map[string]any) error {
			if message, ok := fields[zerolog.MessageFieldName].(string); ok {
				fields[zerolog.MessageFieldName] = termsafe.Line(message)
			}
			return addUnits(fields)
		},
	}
}
