// Package kafkascripts imitates the scripts of Kafka and Confluent that Compose files run in health
// checks and in services that prepare topics. Only the image for tests has it, as a part of imageshell.
//
// A script takes a subset of the original's flags, and refuses every other flag by name before it
// connects. It prints results in Kafka's format, because callers search them with grep. The scripts
// that are not imitated fail with the name of klamm's command for the task.
//
// Start reading at scripts.go.
package kafkascripts
