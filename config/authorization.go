package config

import (
	"fmt"
	"strings"
	"time"
)

const (
	authorizerKey = "authorizer.class.name"
	superUsersKey = "super.users"
	// standardAuthorizer is the only authorizer that klamm has.
	standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
)

// isZooKeeperAuthorizer reports whether a class is one of Kafka's authorizers that kept their ACLs in
// ZooKeeper. StandardAuthorizer replaces them, with the same rules and settings (KIP-801).
func isZooKeeperAuthorizer(class string) bool {
	return class == "kafka.security.authorizer.AclAuthorizer" || class == "kafka.security.auth.SimpleAclAuthorizer"
}

// authorizerKeys are read by Kafka's StandardAuthorizer. They are not broker
// keys, so DescribeConfigs does not list them.
var authorizerKeys = []Key{
	{Name: allowEveryoneKey, Type: Boolean, Default: "false", Support: honoured, Doc: "Whether a resource without ACLs is open to all clients."},
	{Name: superUsersKey, Type: String, Support: honoured, Doc: "Principals that bypass ACLs, separated by semicolons."},
}

// Authorization is how requests are authorized and audited.
type Authorization struct {
	// Enabled is true if authorizer.class.name names the StandardAuthorizer.
	Enabled bool
	// SuperUsers (super.users) are the principals that ACLs do not apply to.
	SuperUsers []string
	// AllowIfNoACL (allow.everyone.if.no.acl.found) opens resources without ACLs. Default false.
	AllowIfNoACL bool
	// AuditLog (klamm.audit.log) is the path of the audit log. Default: none.
	AuditLog string
	// AuditLogBytes (klamm.audit.log.max.bytes) is the size at which it is rotated, and
	// AuditLogFiles (klamm.audit.log.files) the number of older files. Defaults 100 MiB and 10.
	AuditLogBytes int64
	AuditLogFiles int
}

// Tokens are the settings of delegation tokens.
type Tokens struct {
	// SecretKey (delegation.token.secret.key) signs the tokens, and must be the same on all
	// nodes. Without it there are none.
	SecretKey string
	// MaxLifetimeMs (delegation.token.max.lifetime.ms) limits renewals. Default 7 days.
	MaxLifetimeMs int64
	// ExpiryMs (delegation.token.expiry.time.ms) is how long a token lasts without one. Default 1 day.
	ExpiryMs int64
	// CheckInterval (delegation.token.expiry.check.interval.ms) is how often expired tokens are
	// removed. Default 1 hour.
	CheckInterval time.Duration
}

func (r *reader) authorization() Authorization {
	a := Authorization{
		AuditLog: r.text("klamm.audit.log"), AuditLogBytes: r.long("klamm.audit.log.max.bytes"), AuditLogFiles: int(r.long("klamm.audit.log.files")),
	}
	switch class := r.text(authorizerKey); class {
	case standardAuthorizer:
		a.Enabled = true
	case "":
		for _, key := range []string{superUsersKey, allowEveryoneKey} {
			if r.set(key) {
				r.note(key, "ignored, as in Kafka: "+authorizerKey+" is not set, so every client has full access")
			}
		}
		return a
	default:
		if isZooKeeperAuthorizer(class) && !allowed(r.lookup, authorizerKey) {
			// The usual advice of a guard would give up a protection that klamm has.
			r.guards = append(r.guards, fmt.Sprintf("%s: %s needs ZooKeeper. Name the built-in %s instead, and add any ACLs that are only in ZooKeeper with klamm acl add",
				r.source(authorizerKey), class, standardAuthorizer))
			return a
		}
		r.guard(authorizerKey, "klamm cannot load Java classes, and has only "+standardAuthorizer+r.pluginAdvice(authorizerKey))
		return a
	}
	// Like Kafka, this takes any other value for false.
	a.AllowIfNoACL = strings.EqualFold(trim(r.values[allowEveryoneKey].Value), "true")
	for user := range strings.SplitSeq(r.values[superUsersKey].Value, ";") {
		switch user = trim(user); {
		case user == "":
			continue
		case !strings.Contains(user, ":"):
			r.fail(superUsersKey, "%q is not a principal; expected TYPE:NAME, such as User:admin, separated by semicolons", user)
		case strings.Contains(user, ",User:") || strings.Contains(user, ", User:"):
			r.warn(superUsersKey, "%q counts as one principal; separate principals by semicolons", user)
		}
		a.SuperUsers = append(a.SuperUsers, user)
	}
	return a
}

func (r *reader) tokens() Tokens {
	return Tokens{
		SecretKey: r.text("delegation.token.secret.key"), MaxLifetimeMs: r.long("delegation.token.max.lifetime.ms"),
		ExpiryMs: r.long("delegation.token.expiry.time.ms"), CheckInterval: r.ms("delegation.token.expiry.check.interval.ms"),
	}
}

// AllowsIfNoACL returns Authorization.AllowIfNoACL for a static configuration, which may be nil.
func AllowsIfNoACL(static Lookup) bool {
	return staticIndex[allowEveryoneKey].valueOr(static.get(allowEveryoneKey)).Bool
}
