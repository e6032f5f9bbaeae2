//go:build integration

package security

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

var (
	denial = regexp.MustCompile(`[A-Z_]*AUTHORIZATION_FAILED`)
	// unstable are the fields that differ between runs, or in which servers may word things freely.
	unstable = regexp.MustCompile(`^(Version|UnknownTags|ErrorMessage|ThrottleMillis|Brokers|Host|Port|ClusterID)$`)
	// telling are the fields that show, of a response without a denial, what the client was allowed.
	telling = regexp.MustCompile(`(ErrorCode|AuthorizedOperations)$|^(Topic|Group|Key|ResourceName|Offset|BaseOffset|LowWatermark|NumPartitions|PrincipalName|TokenRequesterPrincipalName)$`)
	// bulky are the lists whose content is another test's subject.
	bulky = regexp.MustCompile(`^(Configs|ConfigResources|Dirs|Nodes|CurrentVoters|Observers|ApiKeys|SupportedFeatures|FinalizedFeatures)$`)
)

// describe prints a response: all of a denial, and the telling fields of any other.
func describe(resp kmsg.Response, err error) string {
	if err != nil {
		return "connection closed"
	}
	value := reflect.ValueOf(resp).Elem()
	if whole := printStruct(value, true); denial.MatchString(whole) {
		return whole
	}
	return printStruct(value, false)
}

// printStruct leaves out the fields that have their default value.
func printStruct(v reflect.Value, all bool) string {
	defaults := reflect.New(v.Type())
	defaults.MethodByName("Default").Call(nil)
	var parts []string
	for i := range v.NumField() {
		name, field := v.Type().Field(i).Name, v.Field(i)
		if unstable.MatchString(name) || reflect.DeepEqual(field.Interface(), defaults.Elem().Field(i).Interface()) {
			continue
		}
		if text := printField(name, field, all); text != "" {
			parts = append(parts, name+"="+text)
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

func printField(name string, v reflect.Value, all bool) string {
	isList := v.Kind() == reflect.Slice
	switch {
	case isList && v.Len() == 0:
		return ""
	case bulky.MatchString(name):
		return "some"
	case isList && v.Type().Elem().Kind() == reflect.Struct:
		var items []string
		for i := range v.Len() {
			items = append(items, printStruct(v.Index(i), all))
		}
		slices.Sort(items)
		return "[" + strings.Join(items, " ") + "]"
	case !all && !telling.MatchString(name):
		return ""
	case strings.HasSuffix(name, "ErrorCode"):
		return protocol.Error(v.Int()).Error()
	case v.Kind() == reflect.Array:
		return "set"
	case v.Kind() == reflect.Struct:
		return printStruct(v, all)
	case v.Kind() == reflect.Pointer:
		return fmt.Sprintf("%q", v.Elem())
	}
	return fmt.Sprint(v)
}
