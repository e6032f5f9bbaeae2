//go:build integration

package clients

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"flag"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol/batch"
)

var (
	rewrite    = flag.Bool("rewrite", false, "record the verdicts of the Java client")
	damageSeed = flag.Uint64("damage-seed", 1, "the seed of the random damage")
)

// verdictsFile has a line for each series: its name, codec and intact payload, and a
// hexadecimal number in which bit i is set if the Java client reads case i.
const verdictsFile = "testdata/codecs/verdicts.txt"

// lz4EndingsName is the series that has no intact payload.
const lz4EndingsName = "lz4-endings"

type series struct {
	sample
	readable *big.Int
}

func (s series) cases() []sample {
	if s.name == lz4EndingsName {
		return lz4Endings()
	}
	return s.variants()
}

func recorded(t *testing.T) (all []series) {
	text := check.ReadFile(t, verdictsFile)
	for line := range strings.Lines(string(text)) {
		s, payload := series{readable: new(big.Int)}, ""
		_, err := fmt.Sscanf(line, "%s %d %q %x", &s.name, &s.codec, &payload, s.readable)
		if err == nil {
			s.payload, err = base64.StdEncoding.DecodeString(payload)
		}
		if err != nil {
			t.Fatalf("%s: %v", verdictsFile, err)
		}
		all = append(all, s)
	}
	return all
}

func (s sample) validate() error {
	_, err := batch.Validate(s.batch(), &batch.ValidateOptions{MaxMessageBytes: 1 << 20})
	return err
}

func TestAcceptedBatchesAreReadableByJava(t *testing.T) {
	t.Parallel()
	for _, s := range recorded(t) {
		if err := s.validate(); err != nil && s.name != lz4EndingsName {
			t.Errorf("%s is intact, and refused: %v", s.name, err)
		}
		accepted := 0
		for i, c := range s.cases() {
			if c.validate() != nil {
				continue
			}
			if accepted++; s.readable.Bit(i) == 0 {
				t.Errorf("%s is accepted, and the Java client cannot read it: %x", c.name, c.payload[:min(len(c.payload), 200)])
			}
		}
		t.Logf("%s: accepted %d of %d; the Java client reads %d", s.name, accepted, len(s.cases()), strings.Count(s.readable.Text(2), "1"))
	}
}

// liblz4 also reads a few blocks that break the format's rule of five last literals.
func TestValidLZ4EndingsAreAccepted(t *testing.T) {
	all := recorded(t)
	endings := all[len(all)-1]
	for i, c := range endings.cases() {
		var size, match, literals int
		if _, err := fmt.Sscanf(c.name, "lz4 of %d bytes with a last match of %d and %d", &size, &match, &literals); err != nil {
			t.Fatal(err)
		}
		if err := c.validate(); err != nil && literals >= 5 && endings.readable.Bit(i) == 1 {
			t.Errorf("%s is refused, and the Java client reads it: %v", c.name, err)
		}
	}
}

// askJava returns '1' for each case that the Java client reads, and '0' for the others.
func askJava(t *testing.T, cases []sample) []byte {
	var in []byte
	for _, c := range cases {
		b := c.batch()
		in = append(binary.BigEndian.AppendUint32(in, uint32(len(b))), b...)
	}
	var stderr bytes.Buffer
	cmd := check.Command(t, harness.KafkaTools(t), "java", "testdata/codecs/Verdicts.java")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(append(in, 0, 0, 0, 0)), &stderr
	out, err := cmd.Output()
	if err != nil || len(out) != len(cases) {
		t.Fatalf("got %d verdicts for %d cases: %v\n%s", len(out), len(cases), err, &stderr)
	}
	return out
}

func TestRecordedVerdictsAreJavas(t *testing.T) {
	harness.Soak(t)
	var all []series
	if *rewrite {
		for _, s := range append(intactSamples(t), sample{name: lz4EndingsName, codec: batch.CodecLZ4}) {
			all = append(all, series{sample: s})
		}
	} else {
		all = recorded(t)
	}
	var cases []sample
	for _, s := range all {
		cases = append(cases, s.cases()...)
	}
	var text bytes.Buffer
	verdicts := askJava(t, cases)
	for _, s := range all {
		readable, count := new(big.Int), len(s.cases())
		for i, verdict := range verdicts[:count] {
			readable.SetBit(readable, i, uint(verdict-'0'))
		}
		if verdicts = verdicts[count:]; !*rewrite && readable.Cmp(s.readable) != 0 {
			t.Errorf("the verdicts on %s have changed; run this test with -rewrite", s.name)
		}
		fmt.Fprintf(&text, "%s %d %q %x\n", s.name, s.codec, base64.StdEncoding.EncodeToString(s.payload), readable)
	}
	if *rewrite {
		check.WriteFile(t, verdictsFile, text.Bytes())
	}
}

func TestRandomlyDamagedBatchesAreRefusedOrReadableByJava(t *testing.T) {
	harness.Soak(t)
	var accepted []sample
	rng := rand.New(rand.NewPCG(*damageSeed, 0))
	for _, s := range intactSamples(t) {
		for range 10_000 {
			if d := s.damaged(rng); d.validate() == nil {
				accepted = append(accepted, d)
			}
		}
	}
	for i, verdict := range askJava(t, accepted) {
		if verdict != '1' {
			t.Errorf("%s is accepted, and the Java client cannot read it: %x", accepted[i].name, accepted[i].payload)
		}
	}
	t.Logf("the Java client has checked %d accepted batches", len(accepted))
}
