package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"mvdan.cc/sh/v3/interp"
)

// commands must have each name that mkimage links to this program.
var commands = map[string]func(args []string, s streams) error{
	"sh": shell, "bash": shell, "awk": awk, "cat": cat, "cut": cut, "grep": grep, "hostname": hostname, "sed": sed, "sleep": sleep,
}

func unsupported(usage string) error {
	return fmt.Errorf("klamm's image for Testcontainers supports only: %s", usage)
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

// isLiteral reports whether a basic regular expression matches only its own text.
func isLiteral(pattern string) bool { return !strings.ContainsAny(pattern, `.*[^$\`) }

func grep(args []string, s streams) error {
	flags := newFlags()
	anyCase, quiet := flags.BoolP("ignore-case", "i", false, ""), flags.BoolP("quiet", "q", false, "")
	fixed := flags.BoolP("fixed-strings", "F", false, "")
	if flags.Parse(args) != nil || flags.NArg() < 1 || flags.NArg() > 2 || !*fixed && !isLiteral(flags.Arg(0)) {
		return unsupported("grep [-Fiq] TEXT [FILE], without regular expressions")
	}
	text, found := flags.Arg(0), false
	err := filterLines(flags.Args()[1:], s, func(line string) (string, bool) {
		matches := strings.Contains(line, text) || *anyCase && strings.Contains(strings.ToLower(line), strings.ToLower(text))
		found = found || matches
		return line, matches && !*quiet
	})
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
	if len(args) != 3 || args[0] != "-i" || program == nil || !isLiteral(program[1]) {
		return unsupported("sed -i /TEXT/d FILE, without regular expressions")
	}
	var kept strings.Builder
	s.out = &kept
	err := filterLines(args[2:], s, func(line string) (string, bool) { return line, !strings.Contains(line, program[1]) })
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
