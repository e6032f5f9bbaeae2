package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"regexp"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"
)

// raftLogger writes the library's log to ours, one level lower. The library's errors are mostly
// unresponsive peers, which need no immediate action. This package logs the events that matter to
// an operator itself.
type raftLogger struct {
	out     zerolog.Logger
	name    string
	implied []any
}

func newRaftLogger(out zerolog.Logger) *raftLogger { return &raftLogger{out: out} }

// lowered maps the library's levels to zerolog's.
func lowered(l hclog.Level) zerolog.Level {
	switch l {
	case hclog.Error:
		return zerolog.WarnLevel
	case hclog.Warn:
		return zerolog.InfoLevel
	case hclog.Info:
		return zerolog.DebugLevel
	case hclog.Off:
		return zerolog.Disabled
	default:
		return zerolog.TraceLevel
	}
}

func (l *raftLogger) Log(level hclog.Level, msg string, args ...any) {
	if routine(msg, args) {
		level = hclog.Info
	}
	if !l.enabled(level) {
		return
	}
	ev := l.out.WithLevel(lowered(level))
	if l.name != "" {
		ev = ev.Str("source", l.name)
	}
	fields(ev, l.implied)
	fields(ev, args)
	ev.Msg(cmp.Or(sentences[msg], msg))
}

// routine reports whether a message needs no operator: a peer is unreachable, which peerLog logs once,
// a connection or a term has ended, a snapshot is not yet possible, or Raft is shutting down.
func routine(msg string, args []any) bool {
	var err error
	if i := slices.IndexFunc(args, func(arg any) bool { _, isError := arg.(error); return isError }); i >= 0 {
		err = args[i].(error)
	}
	if errors.Is(err, raft.ErrTransportShutdown) || errors.Is(err, raft.ErrRaftShutdown) {
		return true
	}
	switch msg {
	case "failed to appendEntries to", "failed to contact", "failed to heartbeat to", "failed to make requestVote RPC",
		"peer has newer term, stopping replication":
		return true
	case "failed to decode incoming command", "failed to flush response", "failed to accept connection":
		return errors.As(err, new(*net.OpError)) || errors.Is(err, net.ErrClosed) ||
			errors.Is(err, io.ErrUnexpectedEOF) || connectionEnded.MatchString(fmt.Sprint(err))
	case "failed to take snapshot":
		return snapshotPostponed.MatchString(fmt.Sprint(err))
	}
	return false
}

// connectionEnded matches the errors that the library's decoder passes on only as text.
var connectionEnded = regexp.MustCompile(`use of closed network connection|connection reset|broken pipe|EOF$`)

// snapshotPostponed matches the errors with which the state machine, or a change of the voters, stops a
// snapshot before anything is written. They too are only text.
var snapshotPostponed = regexp.MustCompile(`^(failed to start snapshot|cannot take snapshot now)`)

// sentences replaces the library's messages that run on into their first field.
var sentences = map[string]string{
	"appendEntries rejected, sending older logs": "a Raft peer rejected an append; sending earlier entries",
	"duplicate requestVote from":                 "received a repeated vote request",
	"failed to appendEntries to":                 "failed to replicate entries to a Raft peer",
	"failed to contact":                          "a Raft peer is not responding",
	"failed to heartbeat to":                     "failed to send a heartbeat to a Raft peer",
	"failed to make requestVote RPC":             "failed to request a vote from a Raft peer",
	"failed to send snapshot to":                 "failed to send a snapshot to a Raft peer",
	"installSnapshot rejected to":                "a Raft peer rejected a snapshot",
}

// fields adds the library's alternating keys and values.
func fields(ev *zerolog.Event, args []any) {
	for i := 0; i+1 < len(args); i += 2 {
		key, ok := args[i].(string)
		if !ok {
			key = fmt.Sprint(args[i])
		}
		if key == zerolog.TimestampFieldName {
			// The library logs a duration under this key, which JSON readers would take for the
			// line's timestamp.
			key = "duration"
		}
		switch v := args[i+1].(type) {
		case hclog.Format:
			if format, ok := v[0].(string); ok {
				ev.Str(key, fmt.Sprintf(format, v[1:]...))
			}
		case error:
			ev.AnErr(key, v)
		case fmt.Stringer:
			ev.Str(key, v.String())
		case string:
			ev.Str(key, v)
		case *raft.ServerID:
			ev.Str(key, textAt(v))
		case *raft.ServerAddress:
			ev.Str(key, textAt(v))
		case []byte:
			ev.Hex(key, v)
		default:
			ev.Str(key, fmt.Sprint(v))
		}
	}
}

// textAt returns the text that the library logs by its pointer, or "" for nil.
func textAt[T ~string](p *T) string {
	if p == nil {
		return ""
	}
	return string(*p)
}

func (l *raftLogger) enabled(level hclog.Level) bool {
	at := lowered(level)
	return at != zerolog.Disabled && at >= l.out.GetLevel() && at >= zerolog.GlobalLevel()
}

func (l *raftLogger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l *raftLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l *raftLogger) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l *raftLogger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *raftLogger) IsTrace() bool { return l.enabled(hclog.Trace) }
func (l *raftLogger) IsDebug() bool { return l.enabled(hclog.Debug) }
func (l *raftLogger) IsInfo() bool  { return l.enabled(hclog.Info) }
func (l *raftLogger) IsWarn() bool  { return l.enabled(hclog.Warn) }
func (l *raftLogger) IsError() bool { return l.enabled(hclog.Error) }

func (l *raftLogger) ImpliedArgs() []any { return l.implied }
func (l *raftLogger) Name() string       { return l.name }

func (l *raftLogger) With(args ...any) hclog.Logger {
	c := *l
	c.implied = append(append([]any(nil), l.implied...), args...)
	return &c
}

func (l *raftLogger) Named(name string) hclog.Logger {
	if l.name != "" {
		name = l.name + "." + name
	}
	return l.ResetNamed(name)
}

func (l *raftLogger) ResetNamed(name string) hclog.Logger {
	c := *l
	c.name = name
	return &c
}

// SetLevel does nothing, because the underlying logger sets the level.
func (l *raftLogger) SetLevel(hclog.Level) {}

func (l *raftLogger) GetLevel() hclog.Level {
	for level := hclog.Trace; level <= hclog.Error; level++ {
		if l.enabled(level) {
			return level
		}
	}
	return hclog.Off
}

func (l *raftLogger) StandardLogger(opts *hclog.StandardLoggerOptions) *log.Logger {
	return log.New(l.StandardWriter(opts), "", 0)
}

func (l *raftLogger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer { return l.out }
