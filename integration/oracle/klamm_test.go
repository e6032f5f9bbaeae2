//go:build integration

package main

import (
	"path/filepath"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

func TestKlammRespondsLikeKafka(t *testing.T) {
	nodelog.Expect(t, "after an invalid request", "a feature that klamm does not support", "collides with existing topic")
	files, err := filepath.Glob("scenarios/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	list, err := loadScenarios(files)
	if err != nil {
		t.Fatal(err)
	}
	n := harness.Configured(t, "", "group.initial.rebalance.delay.ms=0")
	n.Configure("advertised.listeners=PLAINTEXT://" + n.Address) // as when the responses were recorded
	n.Format()
	n.Restart()
	o := options{b: n.Address, goldenDir: "golden", expect: "expected-differences.txt", jobs: 4}
	if same, err := o.compareAll(list); err != nil || !same {
		t.Errorf("the responses differ from the recorded ones; error: %v", err)
	}
}
