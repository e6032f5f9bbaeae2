package admin

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

// savedForms returns a text as editors and Windows save it.
func savedForms(text string) []string {
	wide := "\xff\xfe"
	for _, unit := range utf16.Encode([]rune(text)) {
		wide += string([]byte{byte(unit), byte(unit >> 8)})
	}
	return []string{text, "\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), "\n" + strings.ReplaceAll(text, "\n", "\n\n \n"), strings.TrimSpace(text), wide}
}

func summary(s *SavedOffsets) (text string) {
	for _, g := range s.Groups {
		for _, o := range g.Partitions {
			text += fmt.Sprintf("%s %s=%d|", g.ID, o.key(), o.Offset)
		}
	}
	return text
}

func TestFilesOfOffsetsAreReadInEveryForm(t *testing.T) {
	for text, want := range map[string]string{
		"t,1,7\nt,0,5\nt,0,5\n":                             " t-1=7| t-0=5|",
		"g,t,0,5\nh,t,0,6\ng,u,1,0\n":                       "g t-0=5|g u-1=0|h t-0=6|",
		"\"a,b;\",t,0,\"5,541\"\n":                          "a,b; t-0=5541|",
		"[app],t,0,1\n":                                     "[app] t-0=1|",
		"{app},t,0,1\n":                                     "{app} t-0=1|",
		";;;\nTopic;Partition;New-Offset;\nt; 0 ;5;\n;;;\n": " t-0=5|",
		"a,b\tt\t0\t5\n":                                    "a,b t-0=5|",
		`{"version":1,"groups":[{"group":"g","partitions":[{"topic":"t","partition":0,"offset":5}]}]}` + "\n":                              "g t-0=5|",
		`{"group":"g","members":[],"partitions":[{"topic":"t","partition":0,"offset":-1},{"topic":"t","partition":1,"offset":2,"lag":3}]}`: "g t-1=2|",
		"[\n" + `{"group":"g","partitions":[{"topic":"t","partition":0,"offset":5}]}]`:                                                     "g t-0=5|",
	} {
		for _, form := range savedForms(text) {
			if got, err := ReadOffsets(strings.NewReader(form)); err != nil {
				t.Errorf("%q: %v", form, err)
			} else if summary(got) != want {
				t.Errorf("%q is read as %s, want %s", form, summary(got), want)
			}
		}
	}
}

func TestHeaderNamesTheColumnsOfOffsets(t *testing.T) {
	for text, want := range map[string]string{
		"topic,offset,partition\nt,5,0\ntopic,7,1\n":                             " t-0=5| topic-1=7|",
		"topic,partition,offset,lag\nt,0,5,9\nt,1,6,\n":                          " t-0=5| t-1=6|",
		"GROUP;TOPIC;PARTITION;CURRENT-OFFSET;LOG-END-OFFSET;LAG\ng;t;0;5;9;4\n": "g t-0=5|",
		"offset,lag,partition,topic,Group ID\n5,6,0,t,g\n":                       "g t-0=5|",
		"topic,partition,offset,escaped group\nt,0,5,'=g\n":                      "=g t-0=5|",
		"topic,offset,partition\nt,5,0\noffset,topic,partition\n6,t,1\n":         " t-0=5| t-1=6|",
		"application,topic,partition,offset,lag\ng,t,0,5,9\n":                    "g t-0=5|",
		"application,topic,partition,offset\ng,t,0,5\n":                          "g t-0=5|",
	} {
		for _, form := range savedForms(text) {
			if got, err := ReadOffsets(strings.NewReader(form)); err != nil {
				t.Errorf("%q: %v", form, err)
			} else if summary(got) != want {
				t.Errorf("%q is read as %s, want %s", form, summary(got), want)
			}
		}
	}
}

func TestMistakesInFilesOfOffsetsAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"\n":                                   "has no offsets",
		"t,0,1\n\nt,0,2\n":                     "line 3: t-0 has two offsets, 1 and 2",
		"t,0,1\ng,t,1,2\n":                     "line 2 has 4 columns",
		"g,t,0,\n":                             `"t" is not a partition`,
		"t,0,1.2E+10\n":                        "is not an offset",
		"t,0,-1\n":                             "negative",
		",t,0,1\n":                             "the group is empty",
		"topic,partition,lag\nt,0,5\n":         `line 1: the header has no column "offset"`,
		"group,topic,offset\ng,t,5\n":          `no column "partition"`,
		"topic,partition,lag,log-end-offset\n": `no column "offset"`,
		"topic,partition,offset,app group\n":   `no column "group"`,
		"topic,partition,current-offset,new-offset\n":              `both "current-offset" and "new-offset"`,
		"topic,partition,offset,new offset\n":                      `both "offset" and "new offset"`,
		"t,5,0\ntopic,offset,partition\n":                          "put a header in the first line",
		"partition,topic,offset\n0,t,5,541\n":                      "line 2 has 4 columns, but the header has 3",
		"partition,topic,offset\n0,t\n":                            `line 2: "" is not an offset`,
		"Error: the group is busy.":                                "line 1 has 1 column(s)",
		`{"version":2}`:                                            "version 2",
		`{"group":"g","partitions":[{"topic":"t","partition":0}]}`: `needs "topic", "partition" and "offset"`,
	} {
		if _, err := ReadOffsets(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestSavedOffsetsAreReadBack(t *testing.T) {
	saved := &SavedOffsets{Version: 1, Time: time.Unix(1e9, 0).UTC(), Groups: []SavedGroup{
		{ID: ` "a", b`, Type: ShareGroup, Partitions: []SavedOffset{{"t", "id", 1, 1 << 62, "<note>"}}},
		{ID: "h", Type: ClassicGroup, Partitions: []SavedOffset{{Topic: "t"}}},
	}}
	var asJSON, asCSV strings.Builder
	if saved.WriteJSON(&asJSON) != nil || saved.WriteCSV(&asCSV) != nil {
		t.Fatal("cannot write")
	}
	if got, err := ReadOffsets(strings.NewReader(asJSON.String())); err != nil || !reflect.DeepEqual(got, saved) {
		t.Errorf("%s is read as %+v, %v", &asJSON, got, err)
	}
	if got, err := ReadOffsets(strings.NewReader(asCSV.String())); err != nil || summary(got) != summary(saved) {
		t.Errorf("%s is read as %+v, %v", &asCSV, got, err)
	}
}

func FuzzReadOffsets(f *testing.F) {
	f.Add("g,t,0,\"5\"\n")
	f.Add(`[{"group":"g","partitions":[{"topic":"t","partition":0,"offset":5}]}]`)
	f.Fuzz(func(t *testing.T, text string) {
		if saved, err := ReadOffsets(strings.NewReader(text)); err == nil && summary(saved) == "" {
			t.Errorf("%q is accepted without offsets", text)
		}
	})
}
