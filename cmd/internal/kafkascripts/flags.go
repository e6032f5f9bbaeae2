package kafkascripts

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// arity says how a flag takes values.
type arity int

const (
	noValue arity = iota
	oneValue
	repeatable
)

// syntax describes the command line of a script.
type syntax struct {
	flags map[string]arity
	// operands is the number of arguments that are not flags.
	operands int
	// alternative is the command of klamm that a refusal recommends.
	alternative string
}

// commandLine holds the values of the given flags by their names, without dashes.
type commandLine struct {
	flags    map[string][]string
	operands []string
}

// parse accepts a flag with one dash or two, as Kafka's scripts do. Its errors leave out the
// values, which may be passwords.
func (s syntax) parse(args []string) (commandLine, error) {
	line := commandLine{flags: make(map[string][]string)}
	for len(args) > 0 {
		word := args[0]
		args = args[1:]
		if !strings.HasPrefix(word, "-") {
			line.operands = append(line.operands, word)
			continue
		}
		flag, value, hasValue := strings.Cut(word, "=")
		name := strings.TrimPrefix(flag[1:], "-")
		switch takes, known := s.flags[name]; {
		case !known:
			return line, s.refuse(flag)
		case takes == oneValue && line.has(name):
			return line, fmt.Errorf("%s was given twice", flag)
		case takes == noValue && hasValue:
			return line, fmt.Errorf("%s takes no value", flag)
		case takes != noValue && !hasValue:
			// An empty shell variable must not turn the next flag into the name of a topic.
			if len(args) == 0 || strings.HasPrefix(args[0], "--") {
				return line, fmt.Errorf("%s needs a value", flag)
			}
			value, args = args[0], args[1:]
		}
		line.flags[name] = append(line.flags[name], value)
	}
	if len(line.operands) != s.operands {
		return line, fmt.Errorf("expected %d arguments besides the flags, got %d", s.operands, len(line.operands))
	}
	return line, nil
}

func (s syntax) refuse(flag string) error {
	var supported []string
	for _, name := range slices.Sorted(maps.Keys(s.flags)) {
		supported = append(supported, strings.Repeat("-", min(len(name), 2))+name)
	}
	advice := "for anything else, use " + s.alternative
	if flag == "--zookeeper" || flag == "-z" {
		advice = "klamm has no ZooKeeper, so give the address of a broker"
	}
	return fmt.Errorf("klamm's image does not support %s, only %s; %s", flag, strings.Join(supported, ", "), advice)
}

func (c commandLine) has(name string) bool { return len(c.flags[name]) > 0 }

// value returns the value of the first of a flag's names that was given, or "".
func (c commandLine) value(names ...string) string {
	if i := slices.IndexFunc(names, c.has); i >= 0 {
		return c.flags[names[i]][0]
	}
	return ""
}

// positive returns the value of a flag as an integer of the given size, or 0 without the flag.
func (c commandLine) positive(name string, bits int) (int64, error) {
	if !c.has(name) {
		return 0, nil
	}
	n, err := strconv.ParseInt(c.value(name), 10, bits)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("--%s %q: expected a number from 1 to %d", name, c.value(name), int64(1)<<(bits-1)-1)
	}
	return n, nil
}

// assignments returns the KEY=VALUE pairs of a repeatable flag.
func (c commandLine) assignments(name string) (map[string]string, error) {
	pairs := make(map[string]string)
	for _, text := range c.flags[name] {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return nil, fmt.Errorf("--%s: expected KEY=VALUE", name)
		}
		pairs[strings.TrimSpace(key)] = value
	}
	return pairs, nil
}
