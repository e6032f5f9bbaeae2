package config

import "strings"

// plugin is a common Java plugin of Kafka. docs/reference/migration.md lists them.
type plugin struct {
	prefix string // of its classes
	name   string
	advice string // what is lost, and what takes its place
}

const useACLs = "its policies do not apply; express them as ACLs for StandardAuthorizer"

var plugins = []plugin{
	{
		"com.linkedin.kafka.cruisecontrol.", "Cruise Control",
		"it gets no samples, so its proposals and self-healing stop; use klamm cluster rebalance and klamm broker decommission",
	},
	{"io.strimzi.kafka.metrics.", "Strimzi's metrics reporter", "scrape klamm.metrics.listener instead"},
	{"io.confluent.metrics.reporter.", "Confluent's metrics reporter", "Control Center gets no broker metrics; scrape klamm.metrics.listener instead"},
	{"io.confluent.telemetry.", "Confluent's telemetry reporter", "Health+ and the self-balancer get no metrics; scrape klamm.metrics.listener, and use klamm cluster rebalance"},
	{"io.opentelemetry.", "OpenTelemetry's reporter", "let the collector's Prometheus receiver scrape klamm.metrics.listener instead"},
	{"org.apache.ranger.", "Apache Ranger", useACLs},
	{"org.openpolicyagent.kafka.", "Open Policy Agent", useACLs},
	{"io.confluent.kafka.security.authorizer.", "Confluent's authorizer", "its role bindings do not apply; express them as ACLs for StandardAuthorizer"},
	{"io.strimzi.kafka.oauth.server.authorizer.", "Strimzi's Keycloak authorizer", useACLs},
	{"io.strimzi.kafka.oauth.", "Strimzi's OAuth library", "use Kafka's own OAUTHBEARER handlers with sasl.oauthbearer.jwks.endpoint.url, which klamm has built in"},
	{"io.strimzi.kafka.quotas.", "Strimzi's quota plugin", "use klamm quota set for rates; klamm itself refuses producers before a disk is full"},
	{"io.strimzi.kafka.Kubernetes", "Strimzi's config provider", "mount the Secret or ConfigMap, and read it with DirectoryConfigProvider"},
	{"io.strimzi.kafka.EnvVar", "Strimzi's config provider", "use Kafka's own EnvVarConfigProvider"},
	{"io.confluent.security.auth.provider.ldap.", "Confluent's LDAP login", "create SCRAM users, or use OAUTHBEARER or GSSAPI"},
	{"io.aiven.kafka.tieredstorage.", "Aiven's tiered storage", "keep the topics that it has tiered on Kafka brokers; klamm tiers other topics by itself"},
}

// PluginAdvice names the common Java plugins that a setting's value refers to, and says what takes
// their place. Each is a sentence after a period, to follow a message. It is "" for other values.
func PluginAdvice(value string) string {
	var advice string
	for _, class := range strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r <= ' ' }) {
		for _, p := range plugins {
			if strings.HasPrefix(class, p.prefix) {
				if sentence := ". This is " + p.name + ": " + p.advice; !strings.Contains(advice, sentence) {
					advice += sentence
				}
				break
			}
		}
	}
	return advice
}

// pluginAdvice is PluginAdvice for a key of the file.
func (r *reader) pluginAdvice(key string) string { return PluginAdvice(r.values[key].Value) }
