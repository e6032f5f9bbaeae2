package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"
)

const suiteAbout = `Starts Apache Kafka, klamm and the floor, warms Kafka up until its cost is flat, runs the published
cases on all of them in turn, and prints the tables. It takes about 40 minutes and 15 GB of disk,
uses ports 21000 to 21599, and needs Java, Maven, kcat and OpenSSL. Run it in the repository's root.`

const suiteTimeout = time.Minute

// suite is one run of the published cases.
type suite struct {
	dir     string
	rounds  int
	only    *regexp.Regexp
	report  *report
	servers servers
}

func runSuite(args []string) error {
	fs := flagSet("suite", suiteAbout)
	s := &suite{report: newReport()}
	fs.IntVar(&s.rounds, "rounds", 5, "rounds; in each, every server runs in turn")
	only := fs.String("only", "", "run only the cases whose names match this `regexp`")
	page := fs.String("page", "", "replace the tables in this Markdown `file`, and write the chart beside it; not with -only")
	json := fs.String("json", "", "write every figure to this file")
	if err := parse(fs, args); err != nil {
		return err
	}
	var err error
	if s.only, err = regexp.Compile(*only); err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	if s.rounds < 1 || *only != "" && *page != "" {
		return errors.New("-rounds must be at least 1, and -page needs all cases")
	}
	for _, tool := range []string{"java", "kcat", "openssl", kafkaLauncher, klammLauncher} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%w; see compare suite -h", err)
		}
	}
	if s.dir, err = os.MkdirTemp("", "compare"); err != nil {
		return err
	}
	cases := s.cases()
	if !slices.ContainsFunc(cases, s.selected) {
		return errors.Join(fmt.Errorf("no case matches %q", *only), os.Remove(s.dir))
	}
	if err := s.report.finish(*json, s.runUntilInterrupted(cases)); err != nil {
		return fmt.Errorf("%w (the servers' logs and data are in %s)", err, s.dir)
	}
	rows := s.report.compare(cases)
	fmt.Printf("\n%s", tables(rows))
	if *page != "" {
		err = publish(*page, s.conditions(), rows)
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

func (s *suite) selected(c suiteCase) bool { return s.only.MatchString(c.name) }

// runUntilInterrupted stops the servers in any case, because they outlive this process.
func (s *suite) runUntilInterrupted(cases []suiteCase) error {
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(interrupted)
	done := make(chan error, 1)
	go func() { done <- s.run(cases) }()
	select {
	case err := <-done:
		return errors.Join(err, s.servers.close())
	case sig := <-interrupted:
		fmt.Fprintf(os.Stderr, "compare suite: %v; stopping the servers, whose data is in %s\n", sig, s.dir)
		if err := s.servers.close(); err != nil {
			fmt.Fprintln(os.Stderr, "compare suite:", err)
		}
		os.Exit(1)
		return nil
	}
}

func (s *suite) run(cases []suiteCase) error {
	if err := writeJSONRecords(s.jsonFile()); err != nil {
		return err
	}
	var running *setup
	for _, c := range cases {
		if !s.selected(c) {
			continue
		}
		fmt.Fprintf(os.Stderr, "%s  %s\n", time.Now().Format(time.TimeOnly), c.name)
		if c.setup != running {
			if err := s.servers.start(s.dir, c.setup); err != nil {
				return err
			}
			running = c.setup
			if c.warmup > 0 {
				c.warmup = max(c.warmup, c.setup.warmup)
			}
		}
		if err := s.runCase(c); err != nil {
			return err
		}
	}
	return nil
}

func (s *suite) runCase(c suiteCase) (err error) {
	targets := targetList{s.servers.kafka, s.servers.klamm}
	if c.floor {
		targets = append(targets, s.servers.floor)
	}
	if c.tls {
		if err := trustCAs(filepath.Join(s.dir, caFile)); err != nil {
			return err
		}
		defer func() { clientTLS = nil }()
		targets = targetList{tlsListener(targets[0]), tlsListener(targets[1])}
	}
	if c.close != nil {
		defer func() { err = errors.Join(err, c.close()) }()
	}
	rounds := &common{targets: targets, rounds: s.rounds}
	if c.warmup == 0 { // it restarts the servers, and takes long
		rounds.rounds = min(s.rounds, 3)
		return alternate(s.report, c.name, rounds, 0, 0, c.run)
	}
	if err := warmUp(targets[0], c.run, c.cost, c.warmup); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return alternate(s.report, c.name, rounds, c.duration/2, c.duration, c.run)
}

func (s *suite) jsonFile() string { return filepath.Join(s.dir, "records.json") }
