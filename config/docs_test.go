package config

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

const referenceMarker = "<!-- Generated from the key tables by: go test ./config -run TestReference -rewrite -->\n"

func TestEveryKeyIsClassifiedAndDescribed(t *testing.T) {
	for _, key := range slices.Concat(AllBrokerKeys(), topicKeys, groupKeys, clientMetricsKeys) {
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
	own := slices.Concat(klammKeys, policyKeys, clusterKeys)
	broker := slices.Concat(brokerKeys, authorizerKeys, throttleKeys)
	all := slices.Concat(own, broker, topicKeys, groupKeys, clientMetricsKeys)
	tables := "\n## klamm's own keys\n" + describedTable(honouredKeys(own)) +
		"\n## Broker keys\n" + describedTable(honouredKeys(broker)) +
		"\n## Topic keys\n" + inheritingTable(honouredKeys(topicKeys)) +
		"\n## Group keys\n" + inheritingTable(honouredKeys(groupKeys)) +
		"\n## Keys without effect\n" + noEffectTable(all)
	for _, key := range all {
		if !strings.Contains(tables, "`"+key.Name+"`") {
			t.Errorf("the reference leaves out %s", key.Name)
		}
	}
	want := manual + referenceMarker + tables
	if flag.Lookup("rewrite").Value.String() == "true" {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(data) != want {
		t.Error("docs/reference/configs.md is out of date; run: go test ./config -run TestReference -rewrite")
	}
}

var markdownEscaper = strings.NewReplacer("*", `\*`, "__", `\_\_`)

// honouredKeys returns the keys that take effect, sorted by name.
func honouredKeys(keys []Key) []Key {
	keys = slices.DeleteFunc(slices.Clone(keys), func(k Key) bool { return k.Support != honoured })
	slices.SortFunc(keys, func(a, b Key) int { return cmp.Compare(a.Name, b.Name) })
	return keys
}

// describedTable renders keys of a node with their descriptions.
func describedTable(keys []Key) string {
	text := "\n| Key | Type | Default | Description |\n|---|---|---|---|\n"
	for _, key := range keys {
		doc := markdownEscaper.Replace(key.Doc) + dynamicMark(key)
		if role := roleName(key); role != "" {
			doc += " *" + role + ".*"
		}
		text += fmt.Sprintf("| `%s` | %s | %s | %s |\n", key.Name, strings.ToLower(key.Type.String()), defaultCell(key), doc)
	}
	return text
}

// inheritingTable renders topic or group keys, with the broker keys that change their defaults.
func inheritingTable(keys []Key) string {
	text := "\n| Key | Default | Broker key | Description |\n|---|---|---|---|\n"
	for _, key := range keys {
		var synonyms []string
		for _, synonym := range key.Synonyms {
			synonyms = append(synonyms, "`"+synonym.Name+"`")
		}
		text += fmt.Sprintf("| `%s` | %s | %s | %s |\n",
			key.Name, defaultCell(key), strings.Join(synonyms, ", "), markdownEscaper.Replace(key.Doc))
	}
	return text
}

// noEffectTable renders the keys that are not honoured, with one row for each reason.
func noEffectTable(keys []Key) string {
	names := map[Support][]string{}
	for _, key := range keys {
		if key.Support != honoured {
			names[key.Support] = append(names[key.Support], "`"+key.Name+"`")
		}
	}
	supports := slices.SortedFunc(maps.Keys(names), func(a, b Support) int {
		return cmp.Or(cmp.Compare(a.Status, b.Status), cmp.Compare(a.Reason, b.Reason))
	})
	text := "\n| Status | Reason | Keys |\n|---|---|---|\n"
	for _, support := range supports {
		slices.Sort(names[support])
		text += fmt.Sprintf("| %s | %s | %s |\n", support.Status, support.Reason, strings.Join(names[support], ", "))
	}
	return text
}

func defaultCell(key Key) string {
	switch {
	case key.Required:
		return "required"
	case key.Default == "":
		return ""
	}
	return "`" + key.Default + "`"
}

func dynamicMark(key Key) string {
	switch {
	case DynamicSupport(key.Name, key.Default, Layers{}) != honoured:
		return ""
	case slices.ContainsFunc(slices.Concat(throttleKeys, clusterKeys), func(k Key) bool { return k.Name == key.Name }):
		return " *Dynamic only.*"
	}
	return " *Dynamic.*"
}

func roleName(key Key) string {
	return map[Role]string{Brokers: "Brokers", Controllers: "Controllers", AllNodes: "All nodes"}[RoleOf(key.Name)]
}
