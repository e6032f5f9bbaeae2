package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSegmentsOfInternalTopicsHaveTheLeastSizeOfAnyTopic(t *testing.T) {
	t.Chdir(t.TempDir())
	for key, read := range map[string]func(*Config) int32{
		"offsets.topic.segment.bytes":                 func(c *Config) int32 { return c.Groups.OffsetsSegmentBytes },
		"transaction.state.log.segment.bytes":         func(c *Config) int32 { return c.Transactions.SegmentBytes },
		"share.coordinator.state.topic.segment.bytes": func(c *Config) int32 { return c.Share.SegmentBytes },
	} {
		c, err := loadText(t, minimal+key+"=1", "")
		if err != nil {
			t.Fatal(err)
		}
		if read(c) != 1<<20 || !strings.Contains(fmt.Sprint(c.Warnings), key) {
			t.Errorf("%s=1 gives %d, and the warnings %q", key, read(c), c.Warnings)
		}
	}
}

func TestTimeoutsWithWhichRaftCannotStartAreRefusedByName(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, key := range []string{"controller.quorum.election.timeout.ms", "controller.quorum.fetch.timeout.ms"} {
		if _, err := loadText(t, minimal+key+"=1", ""); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s=1: %v", key, err)
		}
		if _, err := loadText(t, minimal+key+"=50", ""); err != nil {
			t.Errorf("%s=50: %v", key, err)
		}
	}
}
