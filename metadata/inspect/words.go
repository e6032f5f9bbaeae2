package inspect

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
)

// inWords returns the text of a JSON value at a path, which may be relative. Only numbers are
// replaced, so a config, whose value is a string, can have any name.
func inWords(path, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return plain(value)
	}
	dir, name := splitPath(path)
	switch name {
	case "timestamp", "issueTimestamp", "maxTimestamp", "expirationTimestamp":
		return timeText(n)
	case "securityProtocol":
		return securityProtocol(n)
	case "leaderRecoveryState":
		return recoveryState(n)
	case feature.MetadataVersion:
		return featureLevel(name, n)
	case "minSupportedVersion", "maxSupportedVersion":
		_, of := splitPath(strings.TrimSuffix(dir, "/"))
		return featureLevel(of, n)
	case "operation":
		return enum(kmsg.ACLOperation(n))
	case "permissionType":
		return enum(kmsg.ACLPermissionType(n))
	case "patternType":
		return enum(kmsg.ACLResourcePatternType(n))
	case "resourceType":
		return enum(kmsg.ACLResourceType(n))
	}
	return value
}

// enum returns the name of a value, or its number if it has none.
func enum[T interface {
	~int8
	String() string
}](value T) string {
	if name := value.String(); name != "UNKNOWN" {
		return name
	}
	return strconv.Itoa(int(value))
}

func nameOr(n int64, names ...string) string {
	if n < 0 || n >= int64(len(names)) {
		return strconv.FormatInt(n, 10)
	}
	return names[n]
}

func securityProtocol(n int64) string {
	return nameOr(n, "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
}

func recoveryState(n int64) string { return nameOr(n, "RECOVERED", "RECOVERING") }

// featureLevel returns the release of a metadata.version, and otherwise the number.
func featureLevel(name string, n int64) string {
	if level := feature.Level(n); name == feature.MetadataVersion && level.Valid() {
		return level.String()
	}
	return strconv.FormatInt(n, 10)
}

// aclText returns an ACL as one line for a terminal.
func aclText(a *record.AccessControlEntry) string {
	return termsafe.Line(DescribeACL(a))
}

// DescribeACL returns an ACL in words. It does not escape the names.
func DescribeACL(a *record.AccessControlEntry) string {
	return fmt.Sprintf("%s %s from %s to %s %s %s:%s", enum(kmsg.ACLPermissionType(a.PermissionType)), a.Principal, a.Host,
		enum(kmsg.ACLOperation(a.Operation)), enum(kmsg.ACLResourcePatternType(a.PatternType)), enum(kmsg.ACLResourceType(a.ResourceType)), a.ResourceName)
}

// aclOfFields returns the text of an ACL, if fields holds exactly its JSON values.
func aclOfFields(fields map[string]string) (text string, ok bool) {
	var a record.AccessControlEntry
	into := map[string]any{
		"resourceType": &a.ResourceType, "resourceName": &a.ResourceName, "patternType": &a.PatternType, "principal": &a.Principal,
		"host": &a.Host, "operation": &a.Operation, "permissionType": &a.PermissionType,
	}
	for name, field := range into {
		if json.Unmarshal([]byte(fields[name]), field) != nil {
			return "", false
		}
	}
	return aclText(&a), len(fields) == len(into)
}

// JoinACLs replaces the changes of each added or removed ACL, which are one for each field, by one
// change whose value is the rule in words. The fields of an ACL must be adjacent, as they are in
// all lists that this package returns.
func JoinACLs(changes []Change) []Change {
	joined := make([]Change, 0, len(changes))
	for len(changes) > 0 {
		dir, _ := splitPath(changes[0].Path)
		n := slices.IndexFunc(changes, func(c Change) bool {
			other, _ := splitPath(c.Path)
			return other != dir
		})
		if n < 0 {
			n = len(changes)
		}
		joined, changes = append(joined, joinACL(dir, changes[:n])...), changes[n:]
	}
	return joined
}

func joinACL(dir string, changes []Change) []Change {
	if !strings.HasPrefix(strings.TrimPrefix(dir, "/"), "acls/") {
		return changes
	}
	before, after := map[string]string{}, map[string]string{}
	for _, c := range changes {
		_, name := splitPath(c.Path)
		before[name], after[name] = c.From, c.To
	}
	acl := Change{Path: strings.TrimSuffix(dir, "/")}
	if text, ok := aclOfFields(before); ok {
		acl.From = quote(text)
	}
	if text, ok := aclOfFields(after); ok {
		acl.To = quote(text)
	}
	if acl.From == "" && acl.To == "" {
		return changes
	}
	return []Change{acl}
}
