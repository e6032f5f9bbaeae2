package console

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/protocol"
)

func TestNotations(t *testing.T) {
	for _, test := range []struct {
		data string
		as   notation
		want string
	}{
		{"\x00\x00\x00\x00\x00\x00\x00*", asAuto, "000000000000002a"},
		{"\x00\x00\x00\x00\x00\x00\x00*", asInteger, "42"},
		{"\xff\xfe", asInteger, "-2"},
		{"abc", asInteger, "abc"},
		{"\n\x02id\x10\x01", asAuto, "0a0269641001"},
		{"two\n\tlines", asAuto, "two\n\tlines"},
		{"\x00\xff<", asText, `\u0000\xff&lt;`},
		{"a", asHex, "61"},
	} {
		var page strings.Builder
		if err := content([]byte(test.data), test.as).Render(&page); err != nil || !strings.Contains(page.String(), ">"+test.want+"<") {
			t.Errorf("%q as %s: %s, %v; want %q", test.data, test.as, &page, err, test.want)
		}
	}
}

func TestDeepJSONIsNotIndented(t *testing.T) {
	if deep := strings.Repeat("[", 9000) + strings.Repeat("]", 9000); indented([]byte(deep)) != deep {
		t.Error("the JSON was indented")
	}
}

func FuzzIndentedSize(f *testing.F) {
	f.Add([]byte(`{"a\"]]":[1,{"b":[2,3]}],"c":{}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		var out bytes.Buffer
		if bound := maxIndentedSize(b); json.Indent(&out, b, "", "  ") == nil && int64(out.Len()) > bound {
			t.Errorf("%d bytes exceed the bound of %d", out.Len(), bound)
		}
	})
}

func FuzzCursor(f *testing.F) {
	f.Add("3-55.0-9223372036854775807")
	f.Add("1--1")
	f.Fuzz(func(t *testing.T, text string) {
		c, _ := parseCursor(text)
		if again, err := parseCursor(c.String()); err != nil || !maps.Equal(c, again) {
			t.Errorf("%v became %v: %v", c, again, err)
		}
	})
}

func TestSearchForTheSameKeyMatches(t *testing.T) {
	r := admin.Record{Key: []byte(" a\\n\n\x00\xff€&= ")}
	u, err := url.Parse(sameKeyURL(r))
	if err != nil {
		t.Fatal(err)
	}
	if filter, err := admin.ParseFilter(u.Query().Get("q")); err != nil || !filter.Matches(&r) || filter.Matches(&admin.Record{}) {
		t.Errorf("%s does not select the key: %v", u, err)
	}
}

func TestRates(t *testing.T) {
	r, tp := &rates{}, protocol.TopicPartition{Topic: "orders"}
	for i, sample := range []struct {
		topicID    byte
		end, bytes int64
		want       string
	}{
		{1, 100, 1000, "– –"},
		{1, 300, 3000, "20 200 B/s"},
		{1, 301, 1000, "0.1 −200 B/s"},
		{1, -1, -1, "– –"},
		{1, 400, 1000, "– –"},
		{2, 500, 2000, "– –"}, // the topic was created again
		{2, 450, 2000, "– 0 B/s"},
	} {
		ends := []admin.PartitionEnd{{TopicPartition: tp, TopicID: protocol.UUID{sample.topicID}, HighWatermark: sample.end}}
		r = r.next(time.Unix(int64(10*i), 0), ends, map[protocol.TopicPartition]int64{tp: sample.bytes})
		if got := r.ofTopic("orders", 1); got.recordsText()+" "+got.growthText() != sample.want {
			t.Errorf("sample %d: %v, want %s", i, got, sample.want)
		}
		if got := r.ofTopic("orders", 2).recordsText(); got != "–" {
			t.Errorf("sample %d: a sum with an unknown partition is %s", i, got)
		}
	}
}

func TestRetentionInWords(t *testing.T) {
	for want, values := range map[string][3]string{
		"Deleted after 90 min or beyond 1.0 KiB per partition": {"delete", "5400000", "1024"},
		"Compacted to the latest record of each key":           {"compact", "7", "1024"},
		"Compacted, and deleted after 7 ms":                    {"compact,delete", "7", "-1"},
		"Unlimited":                                            {"delete", "-1", "-1"},
		"Unknown":                                              {},
	} {
		entries := []admin.ConfigEntry{{Name: "cleanup.policy", Value: &values[0]}, {Name: "retention.ms", Value: &values[1]}, {Name: "retention.bytes", Value: &values[2]}}
		if got := retention(entries); got != want {
			t.Errorf("%v: %q, want %q", values, got, want)
		}
	}
}

func TestACLsInWords(t *testing.T) {
	for pattern, want := range map[kmsg.ACLResourcePatternType]string{
		kmsg.ACLResourcePatternTypeLiteral:  `User:eve may not write to any topic from 10.0.0.7.`,
		kmsg.ACLResourcePatternTypePrefixed: `User:eve may not write to any topic that starts with "*" from 10.0.0.7.`,
	} {
		if got := aclSentence(admin.ACL{
			Permission: kmsg.ACLPermissionTypeDeny, Principal: "User:eve", Host: "10.0.0.7", Operation: kmsg.ACLOperationWrite,
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "*", Pattern: pattern,
		}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestSearchWithUnavailablePartitionIsNotCalledComplete(t *testing.T) {
	var page strings.Builder
	err := searchProgress(query{url.Values{}}, &admin.SearchResult{Before: cursor{0: 10}}).Render(&page)
	if err != nil || !strings.Contains(page.String(), "Nothing is left in the available partitions.") {
		t.Errorf("got %s, %v", &page, err)
	}
}

func TestLiveTailCountsSkippedRecords(t *testing.T) {
	result := &admin.SearchResult{Ends: cursor{0: 200, 1: 9}, Before: cursor{0: 150, 1: 9}}
	for seen, want := range map[string]string{"": "", "0-150.1-9": "", "0-190.1-9": "", "0-100.1-7": "up to 52 records"} {
		node, err := liveTail(query{url.Values{"seen": {seen}}}, result, group())
		if err != nil {
			t.Fatal(err)
		}
		var page strings.Builder
		if err := node.Render(&page); err != nil || !strings.Contains(page.String(), want) || want == "" && page.Len() > 0 {
			t.Errorf("after %q: got %s, %v; want %q", seen, &page, err, want)
		}
		if next := node.(reloading).url; next != "?seen=0-200.1-9" {
			t.Errorf("the next load is of %s", next)
		}
	}
}
