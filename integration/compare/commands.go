package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

const commandsAbout = `Fills a topic with JSON records, and searches them for a text in turn with kcat piped into grep
and with klamm topic consume --filter. Both must print the same. It also times klamm topic list.`

func runCommands(args []string) (err error) {
	fs := flagSet("commands", commandsAbout)
	klamm := fs.String("klamm", "klamm", "the klamm binary")
	boot := fs.String("bootstrap", "", "HOST:PORT of a running cluster")
	copies := fs.Int("copies", 5, "how often the JSON records of the suite are produced")
	rounds := fs.Int("rounds", 5, "number of runs of each command")
	json := fs.String("json", "", "write every figure to this file")
	if err := parse(fs, args); err != nil {
		return err
	}
	if *boot == "" {
		return errors.New("-bootstrap is required")
	}
	topic := fmt.Sprint("compare-commands-", os.Getpid())
	if _, err := output(*klamm, "topic", "create", topic, "-p", "1", "-b", *boot); err != nil {
		return err
	}
	defer func() {
		_, deleteErr := output(*klamm, "topic", "delete", topic, "--yes", "-b", *boot)
		err = errors.Join(err, deleteErr)
	}()
	if err := produceJSONRecords(*boot, topic, *copies); err != nil {
		return err
	}
	// At its defaults, kcat pauses for a second whenever its queue is full, and waits at the end.
	const text, kcat = "4711", `kcat -C -q -e -b "$0" -t "$1" -X queued.min.messages=10000000 -X queued.max.messages.kbytes=2097151 -X fetch.wait.max.ms=1 | grep -F "$2"`
	rep := newReport()
	for round := 1; round <= *rounds; round++ {
		theirs, want, kcatErr := timeTool("sh", "-c", kcat, *boot, topic, text)
		ours, got, consumeErr := timeTool(*klamm, "topic", "consume", topic, "--from", "start", "-e", "--filter", text, "-b", *boot)
		list, _, listErr := timeTool(*klamm, "topic", "list", "-b", *boot)
		if err := errors.Join(kcatErr, consumeErr, listErr); err != nil {
			return rep.finish(*json, err)
		}
		if got != want {
			return rep.finish(*json, fmt.Errorf("the outputs differ: klamm's has the CRC %08x, and kcat's %08x", got, want))
		}
		// These print too little for timeTool to sample their memory.
		rep.add("search", "kcat", round, theirs[:2])
		rep.add("search", "klamm", round, ours[:2])
		rep.add("topic list", "klamm", round, list[:2])
	}
	return rep.finish(*json, nil)
}

func produceJSONRecords(boot, topic string, copies int) error {
	path := filepath.Join(os.TempDir(), topic+".json")
	defer os.Remove(path)
	err := writeJSONRecords(path)
	for ; err == nil && copies > 0; copies-- {
		_, err = output("kcat", "-P", "-b", boot, "-t", topic, "-l", path)
	}
	return err
}
