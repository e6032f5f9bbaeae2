package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/klamm/klamm/integration/internal/delaylink"
)

// The launchers take the same arguments.
const (
	kafkaLauncher = "integration/kafkatools/kafka"
	klammLauncher = "scripts/cluster"
)

const (
	kafkaPort, klammPort = 21000, 21200
	releasePort          = 21600
	floorAddress         = "127.0.0.1:21500"
	tlsPortOffset        = 50
	caFile, keyStoreFile = "ca.pem", "node.pem"
	cipherSuite          = "TLS_AES_256_GCM_SHA384" // the servers prefer different ones
)

// setup describes the servers of some cases.
type setup struct {
	nodes      int
	tls, floor bool
	secured    bool // see production.go
	suspend    bool // Kafka is suspended while another server runs
	ownDisks   bool // each node has a file system on a loop device
	distant    bool // the nodes reach each other through servers.relay
	gated      bool // each broker gets the requests of its peers through a gate
	// controllerOnly is one node without a broker. Each run starts it anew.
	controllerOnly bool
	settings       []string
	environment    []string      // NAME=VALUE for the nodes
	clusterID      string        // replaces that of klamm's launcher
	warmup         time.Duration // the least load that Kafka gets before its first case
	standIn        *suiteCase    // provides that load if the first case is an outage
}

// servers are those of the current setup.
type servers struct {
	running targetList // in the order in which they take turns
	metrics bool       // every klamm node gets a metrics listener

	mu     sync.Mutex // an interrupt closes them from another goroutine
	stops  []func() error
	relay  delaylink.Relay
	closed bool
}

func output(name string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}

// contender is a broker that the suite starts.
type contender struct {
	name   string
	port   int
	binary string // of an earlier release
}

// start replaces the running servers.
func (s *servers) start(dir string, of *setup, contenders []contender) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errors.New("the suite is stopping")
	}
	if err := s.stopLocked(); err != nil {
		return err
	}
	if of.tls || of.secured {
		if err := makeCertificate(dir); err != nil {
			return err
		}
	}
	if of.distant {
		s.stops = append(s.stops, s.relay.Close)
		if err := s.relay.AddLoopback(distantLocalhost); err != nil {
			return err
		}
	}
	s.running = nil
	for _, c := range contenders {
		tg, err := s.launchLocked(dir, c, of)
		if err != nil {
			return err
		}
		s.running = append(s.running, tg)
	}
	if !of.floor {
		return nil
	}
	return s.startFloorLocked(filepath.Join(dir, "floor"))
}

func (tg *target) launcher() string {
	if tg.name == "kafka" {
		return kafkaLauncher
	}
	return klammLauncher
}

// environment selects the binary that klamm's launcher starts, or Kafka's heap.
func (tg *target) environment() string {
	if tg.name == "kafka" {
		return "KAFKA_HEAP=" + cmp.Or(tg.heap, os.Getenv("KAFKA_HEAP"))
	}
	return "KLAMM=" + cmp.Or(tg.binary, os.Getenv("KLAMM"))
}

// launch adds a server to the running ones.
func (s *servers) launch(dir, name string, port int, of *setup) (*target, error) {
	return s.launchContender(dir, contender{name: name, port: port}, of)
}

// launchContender is like launch, but can start an earlier release.
func (s *servers) launchContender(dir string, c contender, of *setup) (*target, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errors.New("the run is stopping")
	}
	return s.launchLocked(dir, c, of)
}

func (s *servers) onStop(stop func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stops = append(s.stops, stop)
}

func (s *servers) stop() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopLocked()
}

func (s *servers) launchLocked(dir string, c contender, of *setup) (*target, error) {
	tg, port := &target{name: c.name, dir: filepath.Join(dir, c.name), binary: c.binary}, c.port
	if err := os.RemoveAll(tg.dir); err != nil {
		return nil, err
	}
	if of.ownDisks {
		if err := s.mountDisksLocked(tg, of.nodes); err != nil {
			return nil, err
		}
	}
	if of.controllerOnly {
		tg.heap = controllerHeap
	}
	args := []string{tg.environment(), "LOCAL_CLUSTER_ID=" + of.clusterID, tg.launcher(), "start", tg.dir, strconv.Itoa(of.nodes), strconv.Itoa(port), "log.segment.delete.delay.ms=100"}
	args = slices.Concat(of.environment, args)
	if s.metrics && c.name != "kafka" {
		args = append(args, "klamm.metrics.listener=127.0.0.1:0")
	}
	args = append(args, of.settings...)
	if tg.suspendable = of.suspend && c.name == "kafka"; tg.suspendable {
		args = append(args, patientKafka...)
	}
	if of.tls {
		brokers := fmt.Sprintf("PLAINTEXT://localhost:%d,SSL://localhost:%d", port, port+tlsPortOffset)
		args = append(args, fmt.Sprintf("listeners=%s,CONTROLLER://localhost:%d", brokers, port+100), "advertised.listeners="+brokers,
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
			"ssl.keystore.type=PEM", "ssl.keystore.location="+filepath.Join(dir, keyStoreFile),
			"ssl.cipher.suites="+cipherSuite)
	}
	if of.secured {
		args = append(args, securedSettings(dir, port)...)
	}
	if of.distant {
		args = append(args, distantSettings(port)...)
	}
	if of.gated {
		args = append(args, gatedSettings(port)...)
		if err := s.openGatesLocked(tg, port, of.nodes); err != nil {
			return nil, err
		}
	}
	s.stops = append(s.stops, func() (err error) {
		for node := range of.nodes { // their data is of no further use, and a node may be frozen
			_, killErr := output(tg.launcher(), "kill-node", tg.dir, strconv.Itoa(node+1))
			err = errors.Join(err, killErr)
		}
		return err
	})
	if of.controllerOnly {
		addr := fmt.Sprint("localhost:", port)
		tg.boot = []string{addr}
		tg.launch = append(args, "process.roles=controller", "controller.quorum.voters=1@"+addr,
			"listeners=CONTROLLER://"+addr, "advertised.listeners=CONTROLLER://"+addr)
		return tg, os.MkdirAll(filepath.Join(tg.dir, "node1"), 0o755) // the launcher refuses to stop an unknown node
	}
	boot, err := output("env", args...)
	if err != nil {
		return nil, err
	}
	tg.boot = strings.Split(boot, ",")
	if of.secured {
		if err := tg.secure(dir); err != nil {
			return nil, err
		}
	}
	return tg, targetList{tg}.resolve()
}

func (s *servers) startFloorLocked(dir string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, "floor", "-listen", floorAddress, "-dir", dir)
	cmd.Stderr = os.Stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	s.stops = append(s.stops, func() error {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it reports the kill
		return nil
	})
	s.running = append(s.running, &target{name: "floor", boot: []string{floorAddress}, pids: procs{cmd.Process.Pid}})
	if _, err := stdout.Read(make([]byte, 64)); err != nil { // it prints its address once it listens
		return fmt.Errorf("start the floor: %w", err)
	}
	return nil
}

func (s *servers) stopLocked() (err error) {
	for _, stop := range slices.Backward(s.stops) { // the nodes end before their disks
		err = errors.Join(err, stop())
	}
	s.stops = nil
	return err
}

// close stops the servers, and keeps others from starting.
func (s *servers) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return s.stopLocked()
}

func makeCertificate(dir string) error {
	ca := filepath.Join(dir, caFile)
	key, err := output("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost",
		"-addext", "subjectAltName=DNS:localhost", "-keyout", "-", "-out", ca)
	if err != nil {
		return err
	}
	certificate, err := os.ReadFile(ca)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, keyStoreFile), append([]byte(key+"\n"), certificate...), 0o600)
}

// tlsListener returns a single node under the address of its TLS listener.
func tlsListener(tg *target) *target {
	secured := *tg
	secured.boot = []string{fmt.Sprint("localhost:", portOf(tg.boot[0])+tlsPortOffset)}
	return &secured
}
