// Package settings checks that configuration takes effect in a running node, or
// is refused by name.
//
//	go test -tags integration ./integration/settings
//
// The expectations in honoured_test.go and groups_test.go are Kafka's behaviour at
// non-default values. "make soak" runs them against Kafka too, as does KLAMM_NODE=kafka.
// startup_test.go covers guards, warnings and container variables.
package settings
