package mirrorgroups

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

var testKey = Key{Group: "g", Topic: "t"}

// absent stands for no position.
const absent = -2

func startsAt50(protocol.TopicPartition) int64 { return 50 }

func positionsWith(p Position) Positions {
	if p.Offset == absent {
		return Positions{}
	}
	p.Key = testKey
	return Positions{testKey: p}
}

func textOf(changes []Change) (text string) {
	for _, c := range changes {
		if c.Action == Mark {
			text += fmt.Sprint(map[Standing]string{Moved: "moved", Conflict: "conflict"}[c.Standing], " ", c.SourceOffset)
		} else {
			text += fmt.Sprint(c.Action, " ", c.Offset)
		}
	}
	return text
}

func TestPassDecidesByBothPositions(t *testing.T) {
	copied := Position{Offset: 100, Standing: Copied}
	own := func(standing Standing, sourceOffset int64) Position {
		return Position{Offset: 900, Standing: standing, SourceOffset: sourceOffset}
	}
	for name, tt := range map[string]struct {
		here            Position
		there           int64
		atOnce, byRound string
		floor           int64
		conflicts       int
	}{
		"equal":                      {copied, 100, "", "", absent, 0},
		"behind":                     {copied, 500, "", "copy 500", 100, 0},
		"rewound on the source":      {copied, 70, "copy 70", "copy 70", absent, 0},
		"new group":                  {Position{Offset: absent}, 500, "copy 50", "copy 500", 0, 0},
		"stale":                      {Position{Offset: 100, Standing: Copied, Stale: true}, 500, "copy 100", "copy 500", 100, 0},
		"deleted on the source":      {copied, absent, "", "", absent, 0},
		"deleted long ago":           {Position{Offset: 100, Standing: Copied, Expired: true}, absent, "delete 0", "", absent, 0},
		"moved":                      {own(Moved, 100), 100, "", "", absent, 0},
		"trial":                      {own(Moved, 100), 500, "conflict 100", "conflict 500", 100, 1},
		"moved before any copy":      {own(Moved, NoOffset), 500, "conflict -1", "conflict 500", 0, 1},
		"recorded conflict":          {own(Conflict, 500), 500, "", "", absent, 1},
		"both sides meet":            {own(Conflict, 500), 900, "", "moved 900", 500, 0},
		"source reaches the trial":   {own(Moved, 100), 900, "conflict 100", "moved 900", 100, 0},
		"conflict without the other": {own(Conflict, 500), absent, "moved -1", "", absent, 0},
		"chosen":                     {own(Chosen, NoOffset), 500, "moved 500", "", absent, 0},
	} {
		here, source := &Local{Positions: positionsWith(tt.here)}, &Source{Positions: positionsWith(Position{Offset: tt.there})}
		floor, exists := here.Floors(source)[testKey.TopicPartition()]
		if !exists {
			floor = absent
		}
		atOnce, byRound := textOf(here.Maintain(source, startsAt50)), textOf(here.Advance(source, source.Positions))
		if conflicts := len(here.Conflicts(source)); atOnce != tt.atOnce || byRound != tt.byRound || floor != tt.floor || conflicts != tt.conflicts {
			t.Errorf("%s: got %q at once, %q by a round, the floor %d and %d conflict(s)", name, atOnce, byRound, floor, conflicts)
		}
	}
}

func TestIncompleteSourceEndsNoPositionAndNoConflict(t *testing.T) {
	source := &Source{Err: errors.New("a coordinator is offline")}
	for _, p := range []Position{{Standing: Copied, Expired: true}, {Standing: Conflict}} {
		here := &Local{Positions: positionsWith(p)}
		if changes := here.Maintain(source, startsAt50); len(changes) > 0 || p.IsOwn() != (len(here.Conflicts(source)) == 1) {
			t.Errorf("%+v: got the changes %q and the conflicts %v", p, textOf(changes), here.Conflicts(source))
		}
	}
}

func TestRoundSkipsAPositionThatTheSourceHasTakenBack(t *testing.T) {
	here, source := &Local{Positions: positionsWith(Position{Offset: 70, Standing: Copied})}, &Source{Positions: positionsWith(Position{Offset: 70})}
	if changes := here.Advance(source, positionsWith(Position{Offset: 500})); len(changes) > 0 {
		t.Errorf("got %q", textOf(changes))
	}
}

func TestEarlierRoundDoesNotSettleEqualOffsets(t *testing.T) {
	here := &Local{Positions: positionsWith(Position{Offset: 900, Standing: Conflict, SourceOffset: 100})}
	source := &Source{Positions: positionsWith(Position{Offset: 900})}
	if got := textOf(here.Advance(source, positionsWith(Position{Offset: 500}))); got != "conflict 500" {
		t.Errorf("got %q", got)
	}
}

func TestFailoverLetsNoGroupSkip(t *testing.T) {
	for p, want := range map[Position]string{
		{Offset: 100, Standing: Copied}:                                   "",
		{Offset: 2000, Standing: Moved}:                                   "replace 1000",
		{Offset: 10, Standing: Copied}:                                    "copy 50",
		{Offset: 100, Standing: Copied, Stale: true}:                      "copy 100",
		{Offset: 900, Standing: Moved, SourceOffset: 100}:                 "",
		{Offset: 900, Standing: Conflict, SourceOffset: 500}:              "replace 500",
		{Offset: 900, Standing: Conflict, SourceOffset: NoOffset}:         "replace 50",
		{Offset: 110, Standing: Conflict, SourceOffset: 500}:              "",
		{Offset: 10, Standing: Conflict, SourceOffset: 500}:               "replace 50",
		{Offset: 900, Standing: Conflict, SourceOffset: 500, InUse: true}: "",
	} {
		if got := textOf((&Local{Positions: positionsWith(p)}).forFailover(Logs{"t": {{50, 1000}}})); got != want {
			t.Errorf("%+v: got %q, want %q", p, got, want)
		}
	}
}

func TestFailoverTakesBackTheWholeTrialOfAGroupInConflict(t *testing.T) {
	idle := Position{Key: Key{Group: "g", Topic: "t", Partition: 1}, Offset: 900, Standing: Moved, SourceOffset: 100}
	here := &Local{Positions: positionsWith(Position{Offset: 110, Standing: Conflict, SourceOffset: 500})}
	here.Positions[idle.Key] = idle
	if got := textOf(here.forFailover(Logs{"t": {{50, 1000}, {50, 1000}}})); got != "replace 100" {
		t.Errorf("got %q", got)
	}
}

func TestFailoverGivesAGroupTheStartOfItsOtherPartitions(t *testing.T) {
	here := &Local{Positions: positionsWith(Position{Offset: 100, Standing: Copied})}
	if got := textOf(here.forFailover(Logs{"t": {{50, 1000}, {7, 1000}}, "unread": {{0, 1000}}})); got != "copy 7" {
		t.Errorf("got %q", got)
	}
}

func TestPromotionDeletesOnlyCopiesThatTheSourceIsKnownToLack(t *testing.T) {
	all, none := Selection{Group: func(string) bool { return true }}, Selection{Group: func(string) bool { return false }}
	for source, want := range map[*Source]string{
		{selection: all}:  "delete 0",
		{selection: none}: "",
		{selection: all, Hidden: map[Text]bool{"g": true}}: "",
		{selection: all, Err: errors.New("offline")}:       "",
	} {
		if got := textOf((&Local{Positions: positionsWith(Position{Standing: Copied})}).forPromotion(source)); got != want {
			t.Errorf("%+v: got %q, want %q", source, got, want)
		}
	}
}

func TestInvalidGroupConfigCostsOnlyItself(t *testing.T) {
	written := make(map[string]string)
	invalid, err := WriteConfigs(map[string]map[string]string{"g": {"bad": "1", "good": "2"}}, func(c mirrorstate.Change) error {
		if c.GroupConfigs["g"]["bad"] != "" {
			return protocol.ErrInvalidConfig
		}
		maps.Copy(written, c.GroupConfigs["g"])
		return nil
	})
	if err != nil || len(invalid) != 1 || !maps.Equal(written, map[string]string{"good": "2"}) {
		t.Errorf("wrote %v, with the problems %v and the error %v", written, invalid, err)
	}
}

func TestOnlyAGroupThatFollowsTheSourceLosesItsOwnConfigs(t *testing.T) {
	theirs := Configs{Values: map[string]map[string]string{"g": {"set": "theirs", "unset": "theirs"}}}
	valueHere := func(_, key string) (string, bool) { return "own", key == "set" }
	for standing, want := range map[Standing]map[string]string{Copied: theirs.Values["g"], Moved: {"unset": "theirs"}} {
		here := &Local{Positions: positionsWith(Position{Standing: standing})}
		if got := here.MissingConfigs(&Source{Positions: positionsWith(Position{})}, theirs, valueHere)["g"]; !maps.Equal(got, want) {
			t.Errorf("standing %d: got %v, want %v", standing, got, want)
		}
	}
}

func TestJSONKeepsBytesThatAreNotText(t *testing.T) {
	want := Position{Key: Key{Group: "a b%\xff"}, Metadata: "\x00\xfe+"}
	encoded, _ := json.Marshal(want)
	var got Position
	if err := json.Unmarshal(encoded, &got); err != nil || got != want {
		t.Errorf("%s decodes as %+v: %v", encoded, got, err)
	}
}
