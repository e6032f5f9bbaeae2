// Package containers runs klamm's images under a real container engine (enginetest). The tests are
// skipped, with the reason, where no engine can run. One test of the image runs in CI (.ci/run), and
// the others run only in make soak.
//
//   - image_test.go starts the image as docs/start/install.md does.
//   - compose_test.go operates the files in deploy/compose with Docker's Compose.
//   - console_test.go starts the console of those Compose files, without and with a login.
//   - vendors_test.go starts files with the variables and mounts that the examples of Apache Kafka,
//     Confluent and Bitnami have.
//   - scripts_test.go starts files that run a shell or Kafka's scripts, on both images.
//   - testcontainers_test.go runs a program with the real Kafka module of each language.
//   - laptop_page_test.go runs the recipes of docs/develop/laptop-and-ci.md. The recipes without a
//     container use the engine's host too, where the page's ports are free.
//
// The engine is Podman, which needs root, runc, netavark, aardvark-dns and iptables. No image is
// pulled, so Testcontainers runs without Ryuk, and the files for ZooKeeper run without ZooKeeper.
package containers
