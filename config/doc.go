// Package config describes Kafka's configuration keys and reads a node's
// configuration.
//
// The tables in broker_keys.go, topic.go and group.go have one Key for each key
// of Kafka 4.4: type, default, limits, description, and whether klamm honours it
// (support.go). Validation, DescribeConfigs and docs/reference/configs.md all use them.
//
// Layers resolves a value from the topic, this broker's dynamic configs, the
// cluster-wide dynamic configs, the static configuration and the default, in
// that order. It skips a stored value that is invalid or read-only (stored.go).
// dynamic.go validates changes at run time.
//
// Load reads the static configuration once, at startup:
//
//  1. merge the file, KAFKA_* variables and overrides (environment.go), and fit
//     the container image's defaults to them (image.go);
//  2. resolve references to config providers (providers.go);
//  3. check every value and fill Config (reader.go, node_values.go);
//  4. report each key that has no effect (classify.go), and refuse such a key if it asks for a
//     protection that klamm cannot provide (guards.go).
//
// Errors and warnings name the line or variable, and never show a value that a
// provider supplied. Unlike Kafka, Load refuses a reference that its provider
// cannot resolve, and warns of repeated keys.
//
// The package reads the configuration file and the files of providers, and
// checks whether oddly spelled log directories exist (spelling.go). In the
// container image, it also looks at the mounts and the data directory. It writes
// nothing, starts no goroutine and has no state.
//
// Start reading at Key, then Layers, then Load.
package config
