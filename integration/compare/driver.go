package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const driverSources = "integration/compare/testdata/"

// driver is a process that runs the producers and the consumer of a client library. It serves
// all runs, so that a JVM stays warm. It responds to each command with one line, and exits on an
// error or at the end of its input.
//
//	open BOOTSTRAP TOPIC PARTITIONS PRODUCERS   create the clients, with the consumer at the end
//	open-group BOOTSTRAP TOPIC GROUP   only Java: the same with one producer, and the consumer in a group
//	open-production FILE TOPIC GROUPS   only Java: the same with the file's settings, lz4, records
//	             of JSON and consumer groups; a record counts as consumed once every group has it
//	start RATE   send so many numbered records a second in all; 0 is as many as possible
//	drain        send what is due by now, and wait until the consumer has every record
//	report       print each new record's nanoseconds from due to consumed, or -1 if it is missing
//	close        close the clients
type driver struct {
	name  string
	build func(dir string) (*exec.Cmd, error)

	cmd       *exec.Cmd
	commands  io.Writer
	responses *bufio.Reader
}

func buildJava(string) (*exec.Cmd, error) {
	cmd := exec.Command(kafkaLauncher, "java", driverSources+"Clients.java")
	// The launcher's own options disable the optimizing compiler.
	cmd.Env = append(os.Environ(), "KAFKA_HEAP=2G", "KAFKA_JVM=-Xms2G -XX:+UseParallelGC", "KAFKA_LOG_LEVEL=ERROR")
	return cmd, nil
}

func buildLibrdkafka(dir string) (*exec.Cmd, error) {
	binary := filepath.Join(dir, "clients")
	if _, err := output("cc", "-O2", "-pthread", "-o", binary, driverSources+"clients.c", "-lrdkafka"); err != nil {
		return nil, fmt.Errorf("%w; install a C compiler and librdkafka-dev", err)
	}
	return exec.Command(binary), nil
}

func (d *driver) launch(dir string) error {
	cmd, err := d.build(dir)
	if err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(dir, d.name+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stderr = log
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	d.cmd, d.commands, d.responses = cmd, stdin, bufio.NewReader(stdout)
	return cmd.Start()
}

func (d *driver) kill() {
	_ = d.cmd.Process.Kill()
	_ = d.cmd.Wait() // it reports the kill
}

func (d *driver) call(command string) (response string, err error) {
	if _, err = fmt.Fprintln(d.commands, command); err == nil {
		response, err = d.responses.ReadString('\n')
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w; see %s.log", command, err, d.name)
	}
	return response, nil
}

// send produces until during returns, and then waits for the consumer.
func (d *driver) send(rate int, during func() error) error {
	if _, err := d.call(fmt.Sprint("start ", rate)); err != nil {
		return err
	}
	if err := during(); err != nil {
		return err
	}
	_, err := d.call("drain")
	return err
}

// delays returns those of the last send. It fails unless every record has arrived.
func (d *driver) delays() (*histogram, error) {
	all, err := d.delaysInOrder()
	h := new(histogram)
	for _, delay := range all {
		h.add(delay)
	}
	return h, err
}

func (d *driver) delaysInOrder() (all []time.Duration, _ error) {
	response, err := d.call("report")
	if err != nil {
		return nil, err
	}
	missing := 0
	for field := range strings.FieldsSeq(response) {
		delay, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return nil, err
		}
		if delay < 0 {
			missing++
		}
		all = append(all, time.Duration(delay))
	}
	if missing > 0 || len(all) == 0 {
		return nil, fmt.Errorf("the consumer got %d of %d records", len(all)-missing, len(all))
	}
	return all, nil
}
