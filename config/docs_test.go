package config

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

const referenceMarker = "<!-- Generated from the key tables by: go test ./config -run TestReference -rewrite -->\n"

func TestEveryKeyIsClassifiedAndDescribed(t *testing.T) {
	for _, key := range slices.Concat(brokerKeys, authorizerKeys, klammKeys, policyKeys, clusterKeys, throttleKeys, topicKeys, groupKeys, clientMetricsKeys) {
		if key.Support.Status == Unknown || !strings.HasSuffix(key.Doc, ".") {
			t.Errorf("%s: status %v, description %q", key.Name, key.Support.Status, key.Doc)
		}
		for _, synonym := range key.Synonyms {
			if SupportOf(synonym.Name) != key.Support {
				t.Errorf("%s and %s are classified differently", key.Name, synonym.Name)
			}
		}
	}
	for _, key := range topicKeys {
		if key.NoEffect == (key.Support == honoured) {
			t.Errorf("%s: NoEffect contradicts Support", key.Name)
		}
	}
}

func TestReferenceMatchesKeyTables(t *testing.T) {
	const path = "../docs/reference/configs.md"
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	manual, _, _ := strings.Cut(string(data), referenceMarker)
	want := manual + referenceMarker +
		referenceSection("klamm's own keys", slices.Concat(klammKeys, policyKeys, clusterKeys), true) +
		referenceSection("Broker keys", slices.Concat(brokerKeys, authorizerKeys, throttleKeys), true) +
		referenceSection("Topic keys", topicKeys, false) +
		referenceSection("Group keys", groupKeys, false) +
		referenceSection("Client metrics keys", clientMetricsKeys, false)
	if flag.Lookup("rewrite").Value.String() == "true" {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(data) != want {
		t.Error("docs/reference/configs.md is out of date; run: go test ./config -run TestReference -rewrite")
	}
}

// referenceSection renders one table for each status and reason.
func referenceSection(title string, keys []Key, broker bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n## %s\n", title)
	var current Support
	for _, key := range slices.SortedFunc(slices.Values(keys), func(a, b Key) int {
		return cmp.Or(cmp.Compare(a.Support.Status, b.Support.Status), cmp.Compare(a.Support.Reason, b.Support.Reason), cmp.Compare(a.Name, b.Name))
	}) {
		if key.Support != current {
			current = key.Support
			heading := strings.TrimSuffix(current.Status.String()+": "+current.Reason, ": ")
			fmt.Fprintf(&b, "\n### %s%s\n\n| Key | Type | Default | Description |\n|---|---|---|---|\n", strings.ToUpper(heading[:1]), heading[1:])
		}
		value, doc := "", strings.NewReplacer("*", `\*`, "__", `\_\_`).Replace(key.Doc)
		if key.Required {
			value = "required"
		} else if key.Default != "" {
			value = "`" + key.Default + "`"
		}
		if broker && current == honoured && DynamicSupport(key.Name, key.Default, Layers{}) == honoured {
			if slices.ContainsFunc(slices.Concat(throttleKeys, clusterKeys), func(k Key) bool { return k.Name == key.Name }) {
				doc += " *Dynamic only.*"
			} else {
				doc += " *Dynamic.*"
			}
		}
		if broker {
			doc += map[Role]string{Brokers: " *Brokers.*", Controllers: " *Controllers.*", AllNodes: " *All nodes.*"}[RoleOf(key.Name)]
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", key.Name, strings.ToLower(key.Type.String()), value, doc)
	}
	return b.String()
}
