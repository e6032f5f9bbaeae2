package sasl

import "strings"

// Properties are Java system properties. Kafka's operators use them to name the JAAS file,
// krb5.conf and the allowed OAuth URLs.
type Properties map[string]string

// ParseProperties returns the -DNAME=VALUE options of KAFKA_OPTS. Like Kafka's start script,
// it splits at white space and does not interpret quotes. The last value of a name counts.
func ParseProperties(kafkaOpts string) Properties {
	properties := Properties{}
	for option := range strings.FieldsSeq(kafkaOpts) {
		if definition, ok := strings.CutPrefix(option, "-D"); ok {
			name, value, _ := strings.Cut(definition, "=")
			properties[name] = value
		}
	}
	return properties
}

const jaasFileProperty = "java.security.auth.login.config"

// JAASFile returns the path of the JAAS file, or "". Java also accepts a file: URL, and a
// second equals sign that turns off its other JAAS files.
func (p Properties) JAASFile() string {
	path := strings.TrimPrefix(p[jaasFileProperty], "=")
	if rest, ok := strings.CutPrefix(path, "file:"); ok {
		return strings.TrimPrefix(rest, "//")
	}
	return path
}
