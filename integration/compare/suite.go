package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/klamm/klamm/integration/internal/cgroup"
	"github.com/klamm/klamm/integration/internal/delaylink"
	"github.com/klamm/klamm/integration/internal/loopdisk"
)

const suiteAbout = `Starts Apache Kafka, klamm, an earlier release and the floor, warms Kafka up until its cost is flat,
runs the published cases on them in turn, and prints the tables. It takes about two hours and 20 GB of
disk, uses ports 21000 to 21799, and needs a JDK, Maven, kcat, OpenSSL, a C compiler and librdkafka's
headers. Run it in the repository's root.`

const suiteTimeout = time.Minute

// suite is one run of the published cases.
type suite struct {
	rounds, outageRounds int
	warmup, duration     time.Duration
	partitions           int
	kafka                bool
	release, json        string
	pages                pageList

	dir        string
	report     *report
	contenders []contender
	servers    servers
	setup      *setup // of the running servers
	warm       bool   // Kafka has had its first warm-up
}

func runSuite(args []string) error {
	fs := flagSet("suite", suiteAbout)
	s := &suite{report: newReport()}
	fs.IntVar(&s.rounds, "rounds", 5, "rounds; in each, every server runs in turn")
	fs.IntVar(&s.outageRounds, "outage-rounds", 3, "the most rounds of outages and restarts")
	fs.DurationVar(&s.warmup, "warmup", 4*time.Minute, "the least load that three Kafka nodes get first; a quarter for one node and for outages; 0 skips every warm-up")
	fs.DurationVar(&s.duration, "duration", 0, "length of a run, instead of each case's own")
	fs.IntVar(&s.partitions, "partitions", 1_000_000, "partitions of the group controller")
	fs.BoolVar(&s.kafka, "kafka", true, "run Apache Kafka")
	fs.StringVar(&s.release, "release", "43c65d61", "also run klamm at this `commit`; empty for none")
	pages := fs.String("page", "", "replace the table of each group that runs in full in these Markdown `files`, which commas separate, and the chart beside the first")
	fs.StringVar(&s.json, "json", "", "write every figure to this file")
	fs.BoolVar(&s.servers.metrics, "metrics", false, "give klamm a metrics listener, without which it does not measure requests")
	pattern := fs.String("only", "", "run only the cases whose name or group matches this `regexp`")
	if err := parse(fs, args); err != nil {
		return err
	}
	if *pages != "" {
		s.pages = strings.Split(*pages, ",")
	}
	only, err := regexp.Compile(*pattern)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	if s.rounds < 1 || s.outageRounds < 1 || s.warmup < 0 || s.duration < 0 {
		return errors.New("-rounds and -outage-rounds must be at least 1, and -warmup and -duration at least 0")
	}
	if s.partitions < 10*partitionsPerRequest {
		return fmt.Errorf("-partitions must be at least %d", 10*partitionsPerRequest)
	}
	if s.pages != nil && (!s.kafka || s.warmup == 0) {
		return errors.New("-page needs a warm Kafka; omit it, or run make compare with PAGE=")
	}
	for _, tool := range []string{"java", "kcat", "openssl", kafkaLauncher, klammLauncher} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%w; see compare suite -h", err)
		}
	}
	if err := s.findContenders(); err != nil {
		return err
	}
	if s.dir, err = os.MkdirTemp("", "compare"); err != nil {
		return err
	}
	groups := selectCases(s.groups(), only)
	if len(groups) == 0 {
		return errors.Join(fmt.Errorf("no case matches %q", only), os.Remove(s.dir))
	}
	if s.pages != nil {
		if err := s.pages.check(groups); err != nil {
			return errors.Join(fmt.Errorf("-page: %w", err), os.Remove(s.dir))
		}
	}
	if err := s.report.finish(s.json, s.runUntilInterrupted(groups)); err != nil {
		return fmt.Errorf("%w (the logs and data are in %s)", err, s.dir)
	}
	return os.RemoveAll(s.dir)
}

func (s *suite) findContenders() error {
	if s.kafka {
		s.contenders = append(s.contenders, contender{name: "kafka", port: kafkaPort})
	}
	if s.release != "" {
		dir, err := output("scripts/released", s.release)
		if err != nil {
			return err
		}
		s.contenders = append(s.contenders, contender{s.release, releasePort, filepath.Join(dir, "bin", "klamm")})
	}
	s.contenders = append(s.contenders, contender{name: "klamm", port: klammPort})
	return nil
}

func selectCases(groups []caseGroup, only *regexp.Regexp) (selected []caseGroup) {
	for _, g := range groups {
		all := len(g.cases)
		if !only.MatchString(g.name) {
			g.cases = slices.DeleteFunc(g.cases, func(c suiteCase) bool { return !only.MatchString(c.name) })
		}
		g.partial = len(g.cases) < all
		if len(g.cases) > 0 {
			selected = append(selected, g)
		}
	}
	return selected
}

// runUntilInterrupted stops the servers in any case, because they outlive this process.
func (s *suite) runUntilInterrupted(groups []caseGroup) error {
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(interrupted)
	done := make(chan error, 1)
	go func() { done <- s.run(groups) }()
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

func (s *suite) run(groups []caseGroup) error {
	for _, g := range groups { // A missing compiler must not show after the warm-up.
		if g.driver != nil && g.driver.cmd == nil {
			if err := g.driver.launch(s.dir); err != nil {
				return err
			}
			defer g.driver.kill()
		}
	}
	if err := writeJSONRecords(s.jsonFile()); err != nil {
		return err
	}
	for _, g := range groups {
		if err := s.runGroup(g); errors.Is(err, loopdisk.ErrUnavailable) || errors.Is(err, delaylink.ErrUnavailable) || errors.Is(err, cgroup.ErrUnavailable) {
			fmt.Fprintf(os.Stderr, "compare suite: skipping %s: %v\n", g.name, err)
			s.setup = nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// runGroup saves its results at once, so that they survive a later failure or interrupt.
func (s *suite) runGroup(g caseGroup) error {
	rounds := s.rounds
	if g.outages {
		rounds = min(rounds, s.outageRounds)
	}
	for _, c := range g.cases {
		fmt.Fprintf(os.Stderr, "%s  %s\n", time.Now().Format(time.TimeOnly), c.name)
		if c.setup != s.setup {
			if err := s.servers.start(s.dir, c.setup, s.contenders); err != nil {
				return err
			}
			s.setup, s.warm = c.setup, false
		}
		if err := errors.Join(s.runCase(c, rounds), s.report.write(s.json)); err != nil {
			return err
		}
	}
	table := s.report.table(g.cases, "kafka", "Kafka")
	fmt.Printf("\n%s\n%s\n", table, s.report.table(g.cases, s.release, s.release))
	if s.pages != nil && g.partial {
		fmt.Fprintf(os.Stderr, "compare suite: the table of %s stays as it is, because only some of its cases ran\n", g.name)
	} else if s.pages != nil {
		page, err := s.pages.publish(g.name, table+"\n"+conditions(rounds))
		if err != nil {
			return err
		}
		if g.curve {
			if err := os.WriteFile(filepath.Join(filepath.Dir(page), curveFile), s.report.curve(g.cases), 0o644); err != nil {
				return err
			}
		}
	}
	return g.topics.close()
}

func (s *suite) runCase(c suiteCase, rounds int) (err error) {
	targets := slices.DeleteFunc(slices.Clone(s.servers.running), func(tg *target) bool { return tg.name == "floor" && !c.floor })
	for i, tg := range targets {
		tg.topicConfigs = c.topicConfigs
		if c.tls {
			targets[i] = tlsListener(tg)
		}
	}
	if c.tls {
		if err := trustCAs(filepath.Join(s.dir, caFile)); err != nil {
			return err
		}
		defer func() { clientTLS = nil }()
	}
	if c.close != nil {
		defer func() { err = errors.Join(err, c.close()) }()
	}
	if s.warmup == 0 {
		c.leadIn = 0
	} else if err := s.warmUp(targets[0], c); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	run := c.run
	if !c.stopsServer {
		run = undisturbed(s.servers.running, run)
	}
	return alternate(s.report, c.name, &common{targets: targets, rounds: rounds}, c.leadIn, cmp.Or(s.duration, c.duration), run)
}

// warmUp warms up the first target, which is Kafka if it runs, and with it the clients' JVM.
func (s *suite) warmUp(tg *target, c suiteCase) error {
	if !s.warm && c.warmup == 0 && c.setup.standIn != nil {
		c = *c.setup.standIn
	}
	if c.warmup == 0 {
		return nil
	}
	if !s.warm {
		c.warmup, s.warm = max(c.warmup, c.setup.warmup), true
	}
	return warmUp(tg, c.run, c.cost, c.warmup)
}

func (s *suite) jsonFile() string { return filepath.Join(s.dir, "records.json") }
