package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const connectPOM = "integration/clients/testdata/applications/connect/pom.xml"

// startMirrorMaker starts one MirrorMaker 2 for a new topic. Its consumers and producers have their defaults.
func (m *mirroring) startMirrorMaker(partitions int) (*copier, error) {
	jars, config := filepath.Join(m.dir, "jars"), filepath.Join(m.dir, "mirror-maker.properties")
	if _, err := output("mvn", "-q", "-B", "-f", connectPOM, "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory="+jars); err != nil {
		return nil, err
	}
	t, err := newCopiedTopic(m.origin, partitions)
	if err != nil {
		return nil, err
	}
	settings := []string{
		"clusters=origin,standby",
		"origin.bootstrap.servers=" + strings.Join(m.origin.boot, ","),
		"standby.bootstrap.servers=" + strings.Join(m.standby.boot, ","),
		"origin->standby.enabled=true",
		"origin->standby.topics=" + t.original.name,
		"replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
		"replication.factor=3",
		"offset-syncs.topic.replication.factor=1",
		"tasks.max=2",
		"plugin.discovery=service_load",
		"standby.plugin.discovery=service_load",
		// The process is suspended while its backlog grows.
		"standby.session.timeout.ms=120000",
	}
	if err := os.WriteFile(config, []byte(strings.Join(settings, "\n")), 0o644); err != nil {
		return nil, err
	}
	cmd := exec.Command("java", "-Xmx1G", "-cp", filepath.Join(jars, "*"), "org.apache.kafka.connect.mirror.MirrorMaker", config, "--clusters", "standby")
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	m.servers.onStop(func() error {
		err := cmd.Process.Kill()
		_ = cmd.Wait() // it reports the kill
		return err
	})
	to := m.standby.as("MirrorMaker 2")
	to.pids = append(slices.Clip(to.pids), cmd.Process.Pid)
	return &copier{
		copiedTopic: t, from: m.origin, to: to, keepsRecords: true,
		pause:  func() error { return cmd.Process.Signal(syscall.SIGSTOP) },
		resume: func() error { return cmd.Process.Signal(syscall.SIGCONT) },
	}, t.awaitCopy(m.standby)
}
