package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	"mvdan.cc/sh/v3/interp"
)

// commands must have each name that mkimage links to this program, except those of kafkascripts.
var commands = map[string]func(args []string, s streams) error{
	"sh": shell, "bash": shell, "awk": awk, "cat": cat, "cut": cut, "env": env, "grep": grep,
	"hostname": hostname, "nc": nc, "sed": sed, "seq": seq, "sleep": sleep, "timeout": timeout, "wc": wc,
}

func unsupported(usage string) error {
	return fmt.Errorf("klamm's image for tests supports only: %s", usage)
}

// newFlags returns flags whose errors the command replaces with its usage.
func newFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	return flags
}

// eachInput calls read with each file, or with the standard input if there is none.
func eachInput(files []string, s streams, read func(io.Reader) error) error {
	if len(files) == 0 {
		return read(s.in)
	}
	for _, name := range files {
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		err = read(file)
		file.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// filterLines prints what edit returns for each line that it keeps.
func filterLines(files []string, s streams, edit func(line string) (edited string, keep bool)) error {
	return eachInput(files, s, func(r io.Reader) error {
		lines := bufio.NewScanner(r)
		for lines.Scan() {
			edited, keep := edit(lines.Text())
			if !keep {
				continue
			}
			if _, err := fmt.Fprintln(s.out, edited); err != nil {
				return err
			}
		}
		return lines.Err()
	})
}

// field returns a field by its number from 1, or nothing if there are fewer.
func field(fields []string, number int) string {
	if number > len(fields) {
		return ""
	}
	return fields[number-1]
}

var printField = regexp.MustCompile(`^\{ *print \$([1-9][0-9]{0,3}) *\}$`)

func awk(args []string, s streams) error {
	program := printField.FindStringSubmatch(field(args, 1))
	if program == nil {
		return unsupported("awk '{print $N}' [FILE...]")
	}
	number, _ := strconv.Atoi(program[1]) // the pattern has checked it
	return filterLines(args[1:], s, func(line string) (string, bool) { return field(strings.Fields(line), number), true })
}

func cat(args []string, s streams) error {
	flags := newFlags()
	if flags.Parse(args) != nil {
		return unsupported("cat [FILE...]")
	}
	return eachInput(flags.Args(), s, func(r io.Reader) error {
		_, err := io.Copy(s.out, r)
		return err
	})
}

func cut(args []string, s streams) error {
	flags := newFlags()
	delimiter, number := flags.StringP("delimiter", "d", "\t", ""), flags.IntP("fields", "f", 0, "")
	if flags.Parse(args) != nil || *number < 1 || len(*delimiter) != 1 {
		return unsupported("cut [-d CHARACTER] -f N [FILE...]")
	}
	return filterLines(flags.Args(), s, func(line string) (string, bool) {
		if !strings.Contains(line, *delimiter) {
			return line, true
		}
		return field(strings.Split(line, *delimiter), *number), true
	})
}

// swapsEscape matches the characters that are operators only with a backslash in a basic regular
// expression, and only without one in Go's.
var swapsEscape = regexp.MustCompile(`\\.|[+?(){}|]`)

// fromBasic translates a basic regular expression of POSIX, with GNU's extensions.
func fromBasic(pattern string) string {
	return swapsEscape.ReplaceAllStringFunc(pattern, func(token string) string {
		switch {
		case len(token) == 1:
			return `\` + token
		case strings.ContainsAny(token, "+?(){}|"):
			return token[1:]
		}
		return token
	})
}

func env(args []string, _ streams) error {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") || strings.Contains(args[0], "=") {
		return unsupported("env COMMAND [ARGUMENT...]")
	}
	path, err := exec.LookPath(args[0])
	if err != nil {
		return err
	}
	return syscall.Exec(path, args, os.Environ())
}

func grep(args []string, s streams) error {
	flags := newFlags()
	anyCase, quiet := flags.BoolP("ignore-case", "i", false, ""), flags.BoolP("quiet", "q", false, "")
	fixed, extended := flags.BoolP("fixed-strings", "F", false, ""), flags.BoolP("extended-regexp", "E", false, "")
	wholeWord, wholeLine := flags.BoolP("word-regexp", "w", false, ""), flags.BoolP("line-regexp", "x", false, "")
	if flags.Parse(args) != nil || flags.NArg() == 0 {
		return unsupported("grep [-EFiqwx] PATTERN [FILE...]")
	}
	text, files := flags.Arg(0), flags.Args()[1:]
	if *fixed {
		text = regexp.QuoteMeta(text)
	} else if !*extended {
		text = fromBasic(text)
	}
	if *wholeLine {
		text = "^(" + text + ")$"
	} else if *wholeWord {
		text = `(^|\W)(` + text + `)(\W|$)`
	}
	if *anyCase {
		text = "(?i)" + text
	}
	pattern, err := regexp.Compile(text)
	if err != nil {
		return err
	}
	found := false
	search := func(prefix string, files ...string) error {
		return filterLines(files, s, func(line string) (string, bool) {
			matches := pattern.MatchString(line)
			found = found || matches
			return prefix + line, matches && !*quiet
		})
	}
	if len(files) <= 1 {
		err = search("", files...)
	} else {
		for _, file := range files {
			err = errors.Join(err, search(file+":", file))
		}
	}
	if err == nil && !found {
		return interp.ExitStatus(1)
	}
	return err
}

func hostname(args []string, s streams) error {
	wantsAddress := slices.Equal(args, []string{"-i"})
	if len(args) > 0 && !wantsAddress {
		return unsupported("hostname [-i]")
	}
	name, err := os.Hostname()
	if err != nil {
		return err
	}
	if wantsAddress {
		addresses, err := net.LookupHost(name)
		if err != nil {
			return err
		}
		// Python's module puts the output into a listener, where several addresses would be invalid.
		name = addresses[max(0, slices.IndexFunc(addresses, func(a string) bool { return !strings.Contains(a, ":") }))]
	}
	_, err = fmt.Fprintln(s.out, name)
	return err
}

var deleteLines = regexp.MustCompile(`^/([^/]+)/d$`)

func sed(args []string, s streams) error {
	program := deleteLines.FindStringSubmatch(field(args, 2))
	if len(args) != 3 || args[0] != "-i" || program == nil {
		return unsupported("sed -i /PATTERN/d FILE")
	}
	pattern, err := regexp.Compile(fromBasic(program[1]))
	if err != nil {
		return err
	}
	var kept strings.Builder
	s.out = &kept
	err = filterLines(args[2:], s, func(line string) (string, bool) { return line, !pattern.MatchString(line) })
	if err != nil {
		return err
	}
	return os.WriteFile(args[2], []byte(kept.String()), 0) // the file exists, and keeps its mode
}

func seq(args []string, s streams) error {
	usage := unsupported("seq [FIRST [STEP]] LAST, with integers and a STEP other than 0")
	var numbers []int64
	for _, arg := range args {
		n, err := strconv.ParseInt(arg, 10, 63) // with one bit to spare, the loop below cannot overflow
		if err != nil {
			return usage
		}
		numbers = append(numbers, n)
	}
	var first, step, last int64
	switch len(numbers) {
	case 1:
		first, step, last = 1, 1, numbers[0]
	case 2:
		first, step, last = numbers[0], 1, numbers[1]
	case 3:
		first, step, last = numbers[0], numbers[1], numbers[2]
	}
	if step == 0 {
		return usage
	}
	for n := first; (step > 0 && n <= last) || (step < 0 && n >= last); n += step {
		if _, err := fmt.Fprintln(s.out, n); err != nil {
			return err
		}
	}
	return nil
}

var secondsPerUnit = map[string]float64{"": 1, "s": 1, "m": 60, "h": 3600, "d": 24 * 3600}

// parseDuration reads a duration as sleep and timeout take it.
func parseDuration(text string) (_ time.Duration, ok bool) {
	number := strings.TrimRight(text, "smhd")
	unit, isUnit := secondsPerUnit[text[len(number):]]
	count, err := strconv.ParseFloat(number, 64) // it also reads "infinity"
	if err != nil || !isUnit || !(count >= 0) {
		return 0, false
	}
	const century = 100 * 365 * 24 * 3600
	return time.Duration(min(count*unit, century) * float64(time.Second)), true
}

func sleep(args []string, _ streams) error {
	duration, ok := parseDuration(field(args, 1))
	if len(args) != 1 || !ok {
		return unsupported("sleep NUMBER[s|m|h|d]")
	}
	time.Sleep(duration)
	return nil
}

// timeout has the exit codes of GNU's. It signals only the command, because the shell passes signals on.
func timeout(args []string, s streams) error {
	limit, ok := parseDuration(field(args, 1))
	if len(args) < 2 || !ok {
		return unsupported("timeout NUMBER[s|m|h|d] COMMAND [ARGUMENT...]")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	if limit > 0 { // 0 means no limit
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, args[1], args[2:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = s.in, s.out, s.err
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	switch err := cmd.Run(); {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return interp.ExitStatus(124)
	case cmd.ProcessState == nil:
		fmt.Fprintln(s.err, "timeout:", err)
		if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
			return interp.ExitStatus(127)
		}
		return interp.ExitStatus(126)
	}
	if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return interp.ExitStatus(128 + status.Signal())
	}
	return interp.ExitStatus(cmd.ProcessState.ExitCode())
}

// lineCounter counts the line breaks that are written to it.
type lineCounter int64

func (c *lineCounter) Write(p []byte) (int, error) {
	*c += lineCounter(bytes.Count(p, []byte("\n")))
	return len(p), nil
}

func wc(args []string, s streams) error {
	flags := newFlags()
	lines := flags.BoolP("lines", "l", false, "")
	if flags.Parse(args) != nil || !*lines || flags.NArg() > 1 {
		return unsupported("wc -l [FILE]")
	}
	return eachInput(flags.Args(), s, func(r io.Reader) error {
		var count lineCounter
		if _, err := io.Copy(&count, r); err != nil {
			return err
		}
		_, err := fmt.Fprintln(s.out, strings.TrimSpace(fmt.Sprint(count, " ", flags.Arg(0))))
		return err
	})
}
