package main

import (
	"strings"

	"github.com/klamm/klamm/cmd/internal/kafkascripts"
)

// This file adds the paths that Compose files for Apache's, Confluent's and Bitnami's images execute.

// linkComposePrograms links the shells, nc and Kafka's scripts to a file in /usr/libexec.
func (f *flavour) linkComposePrograms(target string) {
	l := f.files
	l.dirs(0o755, 0, "opt", "opt/kafka", "opt/kafka/bin", "opt/bitnami", "opt/bitnami/kafka", "opt/bitnami/kafka/bin")
	link := func(path string) {
		l.link(path, strings.Repeat("../", strings.Count(path, "/"))+"usr/libexec/"+target)
	}
	for _, name := range append(kafkascripts.Names(), "sh", "bash", "nc") {
		link("usr/bin/" + name)
		if !strings.HasPrefix(name, "kafka-") {
			continue
		}
		// Only Confluent's image drops the suffix. Bitnami's has the scripts on its PATH.
		for _, dir := range []string{"opt/kafka/bin/", "opt/bitnami/kafka/bin/", "usr/bin/"} {
			link(dir + name + ".sh")
		}
	}
}

// addPlaceholders lets the production image say that it lacks a program, because a health check whose
// program is missing fails without any output. A placeholder executes none of its arguments: klamm
// prints the advice in cmd/klamm/suggestions_image.go, and exits.
func (f *flavour) addPlaceholders() {
	f.files.file("usr/libexec/placeholder", 0o755, 0, []byte("#!/usr/bin/klamm --\n"))
	f.linkComposePrograms("placeholder")
}

// addComposeLaunchers adds the scripts with which a custom command ends in order to start the node.
// Those of Confluent's image are there for Testcontainers already.
func (f *flavour) addComposeLaunchers() {
	const bitnami = "opt/bitnami/scripts/kafka"
	l := f.files
	l.dirs(0o755, 0, "opt/bitnami/scripts", bitnami)
	l.dirs(writable, userID, "opt/bitnami/kafka/config") // commands write JAAS files there
	l.copy(bitnami+"/entrypoint.sh", 0o755, 0, scripts+"entrypoint")
	l.copy(bitnami+"/run.sh", 0o755, 0, scripts+"launch-bitnami")
	l.link("entrypoint.sh", bitnami+"/entrypoint.sh")
	l.link("run.sh", bitnami+"/run.sh")
	l.link("__cacert_entrypoint.sh", bitnami+"/entrypoint.sh") // Apache's
}
