package config

import (
	"math"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/config/properties"
)

// resolved is everything that a node reads from its file.
type resolved struct {
	Node  *Config
	Topic Topic
	Group Group
}

// resolveWith returns the numbers that a minimal node derives if one key has a value, by their paths. It
// reports false if the node refuses the value.
func resolveWith(t *testing.T, key string, value int64) (map[string]int64, bool) {
	t.Helper()
	props := addMinimal(t, []properties.Property{{Key: key, Value: strconv.FormatInt(value, 10), Line: 1}})
	c, err := Parse("server.properties", props)
	if err != nil {
		return nil, false
	}
	layers, numbers := Layers{Static: FromMap(c.Static)}, make(map[string]int64)
	collectNumbers(reflect.ValueOf(resolved{c, ResolveTopic(layers), ResolveGroup(layers)}), "", numbers)
	return numbers, true
}

func collectNumbers(v reflect.Value, path string, numbers map[string]int64) {
	switch {
	case v.CanInt():
		numbers[path] = v.Int()
	case v.Kind() == reflect.Pointer && !v.IsNil():
		collectNumbers(v.Elem(), path, numbers)
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			collectNumbers(value, path+"."+field.Name, numbers)
		}
	}
}

// An overflow shows as a number that falls although its key has grown.
func TestNoSettingFallsWhenItsKeyGrows(t *testing.T) {
	for _, key := range AllBrokerKeys() {
		if key.Type != Short && key.Type != Int && key.Type != Long {
			continue
		}
		if strings.HasSuffix(key.Name, ".compression.codec") {
			continue // the number names a codec, and an unknown number stands for 0
		}
		largest := int64(math.MaxInt64) >> (64 - key.Type.bits())
		var smaller map[string]int64
		for _, shift := range []int{40, 24, 20, 16, 8, 4, 2, 1, 0} {
			value := largest >> shift
			numbers, isAccepted := resolveWith(t, key.Name, value)
			if !isAccepted || value == 0 {
				continue // 0 often selects the default
			}
			for path, before := range smaller {
				if numbers[path] < before {
					t.Errorf("%s=%d gives %s the value %d, and a smaller setting gave %d", key.Name, value, path, numbers[path], before)
				}
			}
			smaller = numbers
		}
	}
}

func TestLongestOffsetsRetentionMeansNever(t *testing.T) {
	c := parseText(t, minimal+"offsets.retention.minutes=2147483647\n")
	if c.Groups.OffsetsRetention != time.Duration(math.MaxInt64) {
		t.Errorf("the retention is %v", c.Groups.OffsetsRetention)
	}
}
