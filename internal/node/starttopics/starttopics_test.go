package starttopics

import (
	"slices"
	"strings"
	"testing"
)

func fromVariables(list, separator string) ([]Topic, error) {
	return FromEnvironment([]string{Variable + "=" + list, SeparatorVariable + "=" + separator})
}

func TestVariableIsRead(t *testing.T) {
	both := []Topic{{"orders", 3, 1, ""}, {"prices", 1, 2, "compact"}}
	for _, test := range []struct {
		list, separator string
		want            []Topic
	}{
		{"", "", nil},
		{"orders:3:1,prices:1:2:compact", "", both},
		{" orders:3:1, prices:1:2:compact, orders:3:1,\n", "", both},
		{"orders:3:1\nprices:1:2:compact\n", "\n", both},
		{"orders:3:1\nprices:1:2:compact\n", `$'\n'`, both},
		{"orders:3:1 ;prices:1:2:compact", "; ", both},
		{"a,b:2,c:::compact", "", []Topic{{"a", 0, 0, ""}, {"b", 2, 0, ""}, {"c", 0, 0, "compact"}}},
		{"a:1:1:compact,delete;delete:1:1", ";", []Topic{{"a", 1, 1, "compact,delete"}, {"delete", 1, 1, ""}}},
	} {
		if got, err := fromVariables(test.list, test.separator); err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%q with %q: got %v, %v; want %v", test.list, test.separator, got, err, test.want)
		}
	}
}

func TestMistakesAreNamed(t *testing.T) {
	for _, test := range []struct{ list, separator, want string }{
		{"a:1:1,b/c:1:1", "", `KAFKA_CREATE_TOPICS: topic "b/c:1:1": the name`},
		{":1:1", "", "the name"},
		{"a:0:1", "", "number of partitions"},
		{"a:10001", "", "from 1 to 10000"},
		{"a:1:many", "", "number of replicas"},
		{"a:1:1:compacted", "", "cleanup policy"},
		{"a:1:1 b:1:1", "", "separate topics with commas"},
		{"a:1:1,a:2:1", "", `"a:2:1" conflicts with "a:1:1"`},
		{"a.b,a_b", "", "conflicts"},
		{"__consumer_offsets:1:1", "", "internal topic"},
		{"a:1:1", `\n`, "KAFKA_CREATE_TOPICS_SEPARATOR"},
		{"a:1:1", ":", "KAFKA_CREATE_TOPICS_SEPARATOR"},
	} {
		if _, err := fromVariables(test.list, test.separator); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q with %q: got %v, want %q", test.list, test.separator, err, test.want)
		}
	}
}

func FuzzJoinIsReadBack(f *testing.F) {
	f.Add("a:1:1:compact,delete,b::2,c")
	f.Add("a:::compact,delete:")
	f.Fuzz(func(t *testing.T, list string) {
		topics, err := Parse(list)
		if err != nil {
			return
		}
		if again, err := Parse(Join(topics)); err != nil || !slices.Equal(again, topics) {
			t.Errorf("%v came back as %v, %v", topics, again, err)
		}
	})
}
