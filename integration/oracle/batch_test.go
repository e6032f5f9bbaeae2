package main

import (
	"encoding/json"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

// TestBatchRoundTrip builds batches in each codec and reads them back.
func TestBatchRoundTrip(t *testing.T) {
	for _, codec := range codecNames {
		var n yaml.Node
		spec := `[{codec: ` + codec + `, pid: 7, epoch: 1, seq: 3, txn: true, ts: 1000, records: [a, k=b, {key: null, value: null, headers: [{key: h, value: x}], ts: 5}]}]`
		if err := yaml.Unmarshal([]byte(spec), &n); err != nil {
			t.Fatal(err)
		}
		b, err := buildBatches(n.Content[0], 0)
		if err != nil {
			t.Fatal(err)
		}
		norm := newNormaliser("q", "", time.Now())
		got, err := json.Marshal(norm.normalise(readBatches(b)[0].(object)[7:], ""))
		if err != nil {
			t.Fatal(err)
		}
		var fields map[string]any
		if err := json.Unmarshal(got, &fields); err != nil {
			t.Fatal(err)
		}
		records, _ := fields["Records"].([]any)
		if len(records) != 3 || fields["MaxTimestamp"] != 1005.0 || records[1].(map[string]any)["Key"] != "k" {
			t.Errorf("%s: %s", codec, got)
		}
	}
}

func TestPaths(t *testing.T) {
	tree := object{{"Topics", []any{
		object{{"Topic", "a"}, {"ErrorCode", errorCode(0)}},
		object{{"Topic", "b"}, {"ErrorCode", errorCode(3)}},
	}}}
	for cond, want := range map[string]bool{
		"Topics.#=2":                      true,
		"Topics[0].ErrorCode=NONE":        true,
		"Topics[1].ErrorCode=3":           true,
		"Topics[*].ErrorCode=NONE":        false,
		"Topics[*].ErrorCode=NONE|3":      true,
		"Topics[Topic=b].ErrorCode!=NONE": true,
		"Topics[7].ErrorCode=NONE":        false,
		"Topics.#>=3":                     false,
	} {
		got, err := holds(tree, cond)
		if err != nil || got != want {
			t.Errorf("%s: %v, %v", cond, got, err)
		}
	}
}
