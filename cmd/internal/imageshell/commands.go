package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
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
	"hostname": hostname, "nc": nc, "sed": sed, "sleep": sleep,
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
	if flags.Parse(args) != nil || flags.NArg() == 0 {
		return unsupported("grep [-EFiq] PATTERN [FILE...]")
	}
	text, files := flags.Arg(0), flags.Args()[1:]
	if *fixed {
		text = regexp.QuoteMeta(text)
	} else if !*extended {
		text = fromBasic(text)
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

func sleep(args []string, _ streams) error {
	seconds, err := strconv.ParseFloat(field(args, 1), 64) // it also reads "infinity"
	if len(args) != 1 || err != nil || !(seconds >= 0) {
		return unsupported("sleep SECONDS")
	}
	const century = 100 * 365 * 24 * 3600
	time.Sleep(time.Duration(min(seconds, century) * float64(time.Second)))
	return nil
}
