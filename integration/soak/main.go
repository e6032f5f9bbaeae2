// Soak runs klamm's long tests in parts, and keeps the last result of each part in results.tsv.
// The Makefile calls it from the root of the repository:
//
//	soak run [flags] [PART...]  runs the named parts, or else all parts, the most urgent first
//	soak status                 prints each part's last result, the most urgent first
//	soak summary                names the parts that have not passed, and the three oldest
//	soak parts                  prints what each part runs, and which code it covers
//
// parts.go has the table of parts. schedule.go orders them and applies the budget, run.go runs a part
// and judges it, and results.go stores the rows. README.md explains the results.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	if err := execute(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func execute(args []string) error {
	const usage = "expected run, status, summary or parts"
	if len(args) == 0 {
		return errors.New(usage)
	}
	if args[0] == "parts" {
		printParts(os.Stdout, parts)
		return nil
	}
	repo := repository{dir: "."}
	rows, err := readResults(repo.resultsFile())
	if err != nil {
		return err
	}
	ordered := byUrgency(parts, rows, repo.age)
	switch args[0] {
	case "run":
		return runCommand(repo, ordered, args[1:])
	case "status":
		return printStatus(os.Stdout, ordered)
	case "summary":
		printSummary(os.Stdout, ordered)
		return nil
	}
	return fmt.Errorf("unknown command %q: %s", args[0], usage)
}

func runCommand(repo repository, ordered []standing, args []string) error {
	r := round{repo: repo, out: os.Stdout, now: time.Now}
	flags := flag.NewFlagSet("soak run", flag.ExitOnError)
	minutes := flags.Uint("budget", 0, "the `minutes` that all parts together may take; 0 is no limit")
	flags.IntVar(&r.sizes.seeds, "seeds", defaultSizes.seeds, "the number of simulated clusters")
	flags.Uint64Var(&r.sizes.seed, "seed", 0, "the first seed; 0 derives it from the commit")
	flags.DurationVar(&r.sizes.faults, "faults", defaultSizes.faults, "how long a scenario of the nemesis injects faults")
	flags.DurationVar(&r.sizes.stress, "stress", defaultSizes.stress, "how long the part stress lasts")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if r.sizes.seed > maxSeed {
		return fmt.Errorf("the seed is %d, but must be at most %d", r.sizes.seed, maxSeed)
	}
	r.budget = time.Duration(*minutes) * time.Minute
	selected, err := selectParts(ordered, flags.Args())
	if err != nil {
		return err
	}
	r.runPart = partRunner{root: repo.dir, out: r.out}.run
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	return r.run(ctx, selected)
}
