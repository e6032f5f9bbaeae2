package fieldfilter

import (
	"math/big"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const order = ` {"status": "PAID", "total": 100.50, "id": "9007199254740993", "gift": false, "note": null, "zip": "01067",
	"at": "2026-01-31T12:00:00.5Z", "a.b": {"größe": "\u00e9"}, "lines": [{"sku": "a", "n": -2}, {"sku": "b"}]} `

func evaluate(t *testing.T, text string, value Part) Result {
	t.Helper()
	c, err := Parse(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return c.Evaluate(new(Matcher), Part{Data: []byte("eu-7")}, value)
}

func TestFieldsAreComparedByTheirTypes(t *testing.T) {
	for want, conditions := range map[Result][]string{
		True: {
			`value.total > 100`, `value.total==1.005e2`, `value.total <= "100.5"`, `value.id > 9007199254740992`,
			`value.status=PAID`, `value.status ~ '^P\w+'`, `value.status != 1`, `value["a.b"].größe == "é"`,
			`value.gift == false`, `value.note == null`, `value.no.such[3] == null`, `value.lines != null`,
			`value.at > 2026-01-31T13:00:00+01:00`, `value.at >= 2026-01-31`, `key == eu-7`,
			`value.lines[0].n < -1`, `value.lines[*].sku == b`, `key=eu-7 OR key=a and key=b`, `key.id=1 || key=eu-7`,
		},
		False: {
			`value.total > 100.5`, `value.total < 99`, `value.id == 9007199254740992`, `value.zip == "1067"`,
			`value.status == paid`, `value.status > 1`, `value.gift == "false"`, `value.no < 1`, `value.no ~ "."`,
			`value.lines[1].sku == a`, `value.no[*] == null`, `(key=eu-7 or key=a) && key=b`, `not key=eu-7`,
			`key.id=1 and key=a`, `key == null`,
		},
		Unknown: {`key.id == 1`, `!(key.id == 1)`, `key.id != 1 and key=eu-7`},
	} {
		for _, text := range conditions {
			if got := evaluate(t, text, Part{Data: []byte(order)}); got != want {
				t.Errorf("%s is %d, want %d", text, got, want)
			}
		}
	}
}

func TestTombstonesAreReadableAndEncodedValuesAreNot(t *testing.T) {
	encoded := Part{Data: []byte{0, 0, 0, 0, 1}, Encoded: true}
	for _, c := range []struct {
		condition string
		value     Part
		want      Result
	}{
		{"value == null", Part{}, True},
		{"value.a > 1", Part{}, False},
		{"value.a > 1", Part{Data: []byte{}}, False},
		{"value == a", encoded, Unknown},
		{"value != null", encoded, True},
	} {
		if got := evaluate(t, c.condition, c.value); got != c.want {
			t.Errorf("%s of %q is %d, want %d", c.condition, c.value.Data, got, c.want)
		}
	}
}

type valueCase struct {
	condition, value string
	want             Result
}

func checkValues(t *testing.T, cases []valueCase) {
	t.Helper()
	for _, c := range cases {
		if got := evaluate(t, c.condition, Part{Data: []byte(c.value)}); got != c.want {
			t.Errorf("%s of %s is %d, want %d", c.condition, c.value, got, c.want)
		}
	}
}

func TestPlainTextThatIsAlsoJSONComparesAsText(t *testing.T) {
	checkValues(t, []valueCase{
		{`value == "007"`, `7`, False},
		{`value == "1.10"`, `1.1`, False},
		{`value == "true"`, `true`, True},
		{`value >= 2a`, `300`, True},
		{`value == a`, `"a"`, True},
		{`value > 95`, `100`, True},
	})
}

func TestTimesCompareAcrossNotations(t *testing.T) {
	checkValues(t, []valueCase{
		{`value < "2026-01-31 13:00:00"`, `"2026-01-31T12:00:00Z"`, True},
		{`value > 2026-01-31T12:30+01:00`, `"2026-01-31T12:00:00Z"`, True},
		{`value >= 2026-01-31T12:00:00Z`, `"2026-01-31T12:00:00"`, True},
		{`value < 2026-01-31T12:00`, `"2026-01-31 13:00:00.5 UTC"`, False},
		{`value == 2026-01-31T12:00:00Z`, `"2026-01-31T13:00:00.000+0100"`, True},
	})
}

func TestTimesHaveTheSpellingsOfPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // its clock begins at midnight on 2000-01-01
		const recent = `"1999-12-31T22:30:00Z"`
		checkValues(t, []valueCase{
			{`value > 2h`, recent, True},
			{`value > 1h`, recent, False},
			{`value < "90 min ago"`, recent, False},
			{`value > -7d and value < now`, recent, True},
			{`value == yesterday and value < today`, recent, True},
			{`value == "1999-12-31 23:30:00+01"`, recent, True},
			{`value < 1969-07-21T02:56:00Z`, `"1969-07-20"`, True},
		})
	})
}

func TestDateStandsForItsWholeDay(t *testing.T) {
	checkValues(t, []valueCase{
		{`value == 2026-12-31`, `"2026-12-31T00:00:00Z"`, True},
		{`value == 2026-12-31`, `"2026-12-31T23:59:59.999Z"`, True},
		{`value == 2026-12-31`, `"2026-12-31"`, True},
		{`value == 2026-12-31`, `"2027-01-01T00:00:00Z"`, False},
		{`value == 2026-12-31`, `"2026-12-31T23:00:00-05:00"`, False},
		{`value <= 2026-12-31`, `"2026-12-31T12:00:00Z"`, True},
		{`value > 2026-12-31`, `"2026-12-31T12:00:00Z"`, False},
		{`value == 2026-12 and value == "2026" and value == 2026-12-31T12`, `"2026-12-31T12:30:00Z"`, True},
	})
}

func TestBytesAreNotComparedUnnoticed(t *testing.T) {
	for _, c := range []struct {
		condition, field string
		want             Result
		hint             string
	}{
		{`> 1hr`, `"2026-12-31T12:00:00Z"`, False, "another type"},
		{`== 31.12.2026`, `"2026-12-31T12:00:00Z"`, False, "another type"},
		{`> 2h`, `"31.12.2026"`, False, "another type"},
		{`== 2026-12-31`, `"31.12.2026"`, False, "another type"},
		{`> 2h`, `1798718400000`, False, "no schema says that it is a time"},
		{`> 10k`, `500`, False, "another type"},
		{`> 10k`, `"500"`, True, "by their bytes"},
		{`> "100"`, `"99"`, True, "by their bytes"},
		{`< "1d"`, `"0f"`, True, "by their bytes"},
		{`< m`, `"alice"`, True, ""},
		{`>= 2027-01-01`, `"2027-01-01T10:00:00+01:00[Europe/Paris]"`, True, ""},
		{`>= 2026-12`, `"2027-01"`, True, ""},
		{`== 5m`, `"5m"`, True, ""},
		{`!= 5m`, `"10m"`, True, ""},
		{`== today`, `"today"`, True, ""},
		{`!= ""`, `"2026-12-31T12:00:00Z"`, True, ""},
	} {
		condition, err := Parse("value.a " + c.condition)
		if err != nil {
			t.Fatal(err)
		}
		got := condition.Evaluate(new(Matcher), Part{}, Part{Data: []byte(`{"a":` + c.field + `}`)})
		hint := strings.Join(condition.Hints(), "")
		if got != c.want || (hint == "") != (c.hint == "") || !strings.Contains(hint, c.hint) {
			t.Errorf("%s %s is %d with the hint %q, want %d with %q", c.field, c.condition, got, hint, c.want, c.hint)
		}
	}
}

func TestOneReadableTimeDoesNotHideTheOthers(t *testing.T) {
	condition, err := Parse("value > 2h")
	if err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{`"2026-12-31T12:00:00Z"`, `1798718400000`} {
		condition.Evaluate(new(Matcher), Part{}, Part{Data: []byte(value)})
	}
	if hints := condition.Hints(); len(hints) != 1 || !strings.Contains(hints[0], "in some records") {
		t.Errorf("the hints are %q", hints)
	}
}

func TestNumberIsATimeIfItsSchemaSaysSo(t *testing.T) {
	units := map[string]time.Duration{"ms": time.Millisecond, "us": time.Microsecond, "day": 24 * time.Hour}
	value := Part{Data: []byte(`{"ms":[1769860800868],"us":-1,"day":20484,"other":1769860800868}`), TimeUnits: units}
	for text, want := range map[string]Result{
		"value.ms[*] == 2026-01-31":          True,
		"value.ms[0] > 2026-01-31T12:00:00Z": True,
		"value.ms[0] > 2026-01-31T12:00:01Z": False,
		"value.ms[0] == 1769860800868":       True,
		"value.us == 1969-12-31":             True,
		"value.day == 2026-01-31":            True,
		"value.other == 2026-01-31":          False,
	} {
		condition, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := condition.Evaluate(new(Matcher), Part{}, value); got != want {
			t.Errorf("%s is %d, want %d", text, got, want)
		}
	}
}

func TestInfinitiesAreOrdered(t *testing.T) {
	checkValues(t, []valueCase{
		{`value > 100`, `"Infinity"`, True},
		{`value < -100`, `"-Infinity"`, True},
		{`value > 0 or value <= 0`, `"NaN"`, False},
	})
}

func TestMistakesSayWhatWasExpected(t *testing.T) {
	for text, want := range map[string]string{
		`total > 1`:                             `value.total or key.id at "total > 1"`,
		`key = 1 and $.status == PAID`:          "write value.status",
		`value.a`:                               "one of ==",
		`value.a > 1,5`:                         `the end at ",5"`,
		`value.a = "b`:                          "closing quote",
		`value.a > value.b`:                     "two fields",
		`value.a > null`:                        "no order",
		`value[-1] = 1`:                         "an index",
		`key ~ ".{600}" or key ~ "a{600}"`:      "1024 instructions",
		`(key = 1`:                              `")"`,
		`key ~ "("`:                             "regexp",
		strings.Repeat("(", 2000):               "1024 bytes",
		"key" + strings.Repeat(".a", 64) + "=1": "more than 64",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", text, err, want)
		}
	}
}

func TestTextThatLooksLikeAComparisonGetsASuggestion(t *testing.T) {
	for filter, want := range map[string]string{
		`status=PAID`:       `value.status=PAID`,
		`value.total>100`:   `value.total>100`,
		`$.total > 100`:     `value.total > 100`,
		`"status": "PAID",`: `value.status == "PAID"`,
		`"status":"PAID"`:   "",
		`key==4711`:         `key==4711`,
		`header.a == b`:     "",
		`key=4711`:          "",
		`header:a=b`:        "",
		`YWI=`:              "",
	} {
		if got := Suggest(filter); got != want {
			t.Errorf("%s: got %q, want %q", filter, got, want)
		}
	}
}

func TestConditionThatNeedsAFilterGetsASuggestion(t *testing.T) {
	for condition, want := range map[string]string{
		`header.source == web`:                  `header:source=web`,
		`value.a > 1 and headers["a b"] ~ "^w"`: `header:a b~^w`,
		`header:trace.id=7`:                     `header:trace.id=7`,
		`header.source != null`:                 `header:source`,
		`header.retries > 3`:                    `header:NAME=TEXT`,
		`connection refused`:                    `connection refused`,
		`status == PAID`:                        "",
		`value.header.source == web`:            "",
	} {
		if got := SuggestFilter(condition); got != want {
			t.Errorf("%s: got %q, want %q", condition, got, want)
		}
	}
	for filter, want := range map[string]string{`header.a == b`: `header:a=b`, `header:a=b c`: "", `header`: "", `PAID`: ""} {
		if got := CorrectFilter(filter); got != want {
			t.Errorf("the filter %s: got %q, want %q", filter, got, want)
		}
	}
}

func FuzzCondition(f *testing.F) {
	f.Add(`value.lines[*].n <= -2e0 and !(key["a"][0] ~ 'b' || value.at = "\n")`, []byte(order))
	f.Fuzz(func(t *testing.T, text string, data []byte) {
		c, err := Parse(text)
		if err != nil || len(text) > maxBytes-3 {
			return
		}
		value := Part{Data: data}
		if c.Evaluate(new(Matcher), Part{Data: []byte("eu-7")}, value) != -evaluate(t, "!("+text+")", value) {
			t.Error("the negated condition does not have the opposite result")
		}
	})
}

func FuzzNumbersCompareExactly(f *testing.F) {
	f.Add("-0.0120", "-12e-3")
	f.Add("0", "0.01")
	f.Fuzz(func(t *testing.T, a, b string) {
		x, xOK := parseDecimal(a)
		y, yOK := parseDecimal(b)
		if !xOK || !yOK || max(x.exponent, -x.exponent, y.exponent, -y.exponent) > 1000 {
			return
		}
		exactX, xOK := new(big.Rat).SetString(a)
		exactY, yOK := new(big.Rat).SetString(b)
		if !xOK || !yOK || x.compare(y) != exactX.Cmp(exactY) {
			t.Errorf("%s against %s is %d", a, b, x.compare(y))
		}
	})
}

func TestComparisonThatCouldNeverHoldGetsAHint(t *testing.T) {
	for text, want := range map[string]string{
		"value.order_id > 1":                   "missing or null",
		"value.gift == true":                   "missing or null",
		"value.total > 100":                    "another type",
		"value.orderId > 7 and value.note > 1": "",
		"value.note == null":                   "",
	} {
		c, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		c.Evaluate(new(Matcher), Part{}, Part{})
		c.Evaluate(new(Matcher), Part{}, Part{Data: []byte(`{"orderId": 7, "total": {"units": "500"}}`)})
		if got := strings.Join(c.Hints(), ""); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got the hint %q, want %q", text, got, want)
		}
	}
}
