package sim

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

var (
	shrinks       = flag.Bool("shrink", false, "repeat each failing seed without each fault in turn, and print the faults that matter")
	omittedFaults faultNumbers
)

func init() { flag.Var(&omittedFaults, "without", "omit the faults with these `numbers`, such as 2,5") }

// faultNumbers are numbers that world.inject has given to faults.
type faultNumbers []int

func (f *faultNumbers) String() string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint([]int(*f)), "[]"), " ", ",")
}

func (f *faultNumbers) Set(list string) error {
	*f = nil
	for field := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		number, err := strconv.Atoi(field)
		if err != nil {
			return err
		}
		*f = append(*f, number)
	}
	return nil
}

// attempt is the result of a seed without some of its faults.
type attempt struct {
	omitted faultNumbers
	// failure is empty if the seed has passed.
	failure string
	// faults has the lines of the faults that have struck before the failure, and numbers their numbers.
	faults  []string
	numbers faultNumbers
}

var (
	faultLine   = regexp.MustCompile(`(?m)^ *\S+ (?:target: )?fault (\d+): .*$`)
	failureLine = regexp.MustCompile(`(?m)^(?:` + failurePrefix + `|panic: |fatal error: ).*$`)
	// details are the parts of a failure that change with the history: times, offsets, nodes and lists of nodes.
	details = regexp.MustCompile(`\[[^\]]*\]|"[^"]*"|\S*\d\S*`)
)

// parseAttempt reads a history, and the output of its process.
func parseAttempt(omitted faultNumbers, history, output string) attempt {
	a := attempt{omitted: omitted, failure: failureLine.FindString(history + output)}
	before, _, _ := strings.Cut(history, "\n"+failurePrefix)
	for _, match := range faultLine.FindAllStringSubmatch(before, -1) {
		number, _ := strconv.Atoi(match[1]) // The pattern has only digits.
		a.faults, a.numbers = append(a.faults, match[0]), append(a.numbers, number)
	}
	return a
}

// kindOfFailure is the beginning of a failure without its details. The rest often describes a partition.
func (a attempt) kindOfFailure() string {
	const words = 8
	kind := strings.Fields(details.ReplaceAllString(a.failure, ""))
	return strings.Join(kind[:min(len(kind), words)], " ")
}

// isSmallerThan reports whether an attempt fails like another, with only some of its faults. A later fault may cause
// a similar failure, which would not explain the first.
func (a attempt) isSmallerThan(other attempt) bool {
	hasOtherFault := slices.ContainsFunc(a.numbers, func(number int) bool { return !slices.Contains(other.numbers, number) })
	return a.kindOfFailure() == other.kindOfFailure() && !hasOtherFault && len(a.numbers) < len(other.numbers)
}

// fewestFaults omits one fault after another, for as long as a failure of the same kind remains.
func fewestFaults(failed attempt, try func(omitted faultNumbers) attempt) attempt {
	// The omission of a later fault can make an earlier fault needless.
	for hasShrunk := true; hasShrunk; {
		hasShrunk = false
		for _, number := range slices.Backward(failed.numbers) {
			omitted := append(slices.Clone(failed.omitted), number)
			slices.Sort(omitted)
			if next := try(omitted); next.isSmallerThan(failed) {
				failed, hasShrunk = next, true
			}
		}
	}
	return failed
}

// shrink prints the faults without which a failing seed passes, or fails in another way.
func shrink(t *testing.T, seed uint64) {
	needOverlay(t)
	dir := t.TempDir()
	try := func(omitted faultNumbers) attempt {
		output, _ := traceSeeds(t, dir, []string{"-without=" + omitted.String()}, seed)
		return parseAttempt(omitted, string(check.ReadFile(t, historyPath(dir, seed))), string(output))
	}
	first := try(omittedFaults)
	if first.failure == "" {
		t.Errorf("seed %d passes, so there is nothing to shrink", seed)
		return
	}
	fmt.Printf("seed %d has %d faults before this: %s\n", seed, len(first.faults), first.failure)
	last := fewestFaults(first, try)
	fmt.Printf("%d of them matter:\n", len(last.faults))
	for _, line := range last.faults {
		fmt.Println(line)
	}
	command := slices.Concat([]string{"scripts/sim -trace DIR"}, givenFlags("transactions", "members", "shares"), []string{"-without=" + last.omitted.String()})
	fmt.Printf("%s\nRepeat it: %s %d\n", last.failure, strings.Join(command, " "), seed)
}

func TestShrinkingKeepsOnlyTheFaultsThatMatter(t *testing.T) {
	// Faults 2 and 4 cause the failure. Without fault 2, fault 5 causes another failure.
	try := func(omitted faultNumbers) attempt {
		var history strings.Builder
		strikes := func(number int) bool { return !slices.Contains(omitted, number) }
		for number := 1; number <= 5; number++ {
			if strikes(number) {
				fmt.Fprintf(&history, "  %ds fault %d: kill\n", number, number)
			}
		}
		if strikes(2) && strikes(4) {
			fmt.Fprintf(&history, "%sat %ds: invariant 1: safe0-%d lacks a record\n  9s fault 6: kill\n", failurePrefix, 8-len(omitted), len(omitted))
		} else if strikes(5) {
			return parseAttempt(omitted, history.String(), "panic: index out of range")
		}
		return parseAttempt(omitted, history.String(), "")
	}
	got := fewestFaults(try(nil), try)
	if want := []string{"  2s fault 2: kill", "  4s fault 4: kill"}; !slices.Equal(got.faults, want) || got.omitted.String() != "1,3,5" {
		t.Errorf("the faults %q are left after omitting %v, want %q", got.faults, got.omitted, want)
	}
}

func TestShrinkingSwapsNoFaultForALaterOne(t *testing.T) {
	// Any two faults cause the failure.
	try := func(omitted faultNumbers) attempt {
		struck := slices.DeleteFunc([]int{1, 2, 3, 4}, func(number int) bool { return slices.Contains(omitted, number) })
		if len(struck) < 2 {
			return attempt{omitted: omitted, numbers: struck}
		}
		return attempt{omitted: omitted, numbers: struck[:2], failure: failurePrefix + "a record is lost"}
	}
	if got := fewestFaults(try(nil), try); got.numbers.String() != "1,2" || len(got.omitted) > 0 {
		t.Errorf("the faults %v are left after omitting %v, want 1 and 2", got.numbers, got.omitted)
	}
}
