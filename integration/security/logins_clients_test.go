//go:build integration

package security

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/sasl/oauth/oauthtest"
)

// TestClientsLogIn has each client produce the name of a topic to it and consume it again, with
// every mechanism that the client has.
func TestClientsLogIn(t *testing.T) {
	t.Parallel()
	withUnsigned := attempt{unsigned, oauth}
	for name, client := range map[string]struct {
		attempts []attempt
		run      func(*site, []attempt) []string
	}{
		"java":     {append(attempts(mechanisms...), withUnsigned), func(s *site, all []attempt) []string { return withJava(s, all, "0") }},
		"franz-go": {attempts(mechanisms...), each(withFranz)},
		"sarama":   {attempts(mechanisms...), each(withSarama)},
		"kafkajs":  {attempts(plain, scram256, scram512, oauth), withKafkaJS},
		// Debian builds librdkafka without OIDC, and Confluent builds its wheel without GSSAPI.
		"kcat":      {append(attempts(plain, scram256, scram512, gssapi), withUnsigned), each(withKcat)},
		"confluent": {attempts(plain, scram256, scram512, oauth), withConfluent},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, siteOptions{})
			s.kdc.kinit("alice")
			if name == "java" && !harness.Soaking() { // its attempts are slow
				client.attempts = slices.DeleteFunc(client.attempts, func(a attempt) bool { return a.listener == saslPlaintext })
			}
			want := s.createTopics(client.attempts)
			if got := client.run(s, client.attempts); !slices.Equal(got, want) {
				t.Errorf("consumed %q, want %q", got, want)
			}
		})
	}
}

func (s *site) createTopics(all []attempt) (topics []string) {
	for _, a := range all {
		s.CreateOn(a.topic(), []int32{1})
		topics = append(topics, a.topic())
	}
	return topics
}

func each(roundTrip func(*site, attempt) string) func(*site, []attempt) []string {
	return func(s *site, all []attempt) (values []string) {
		for _, a := range all {
			values = append(values, roundTrip(s, a))
		}
		return values
	}
}

// withJava produces until the producer has re-authenticated so many times.
func withJava(s *site, all []attempt, reauthentications string) []string {
	words := append(s.env(), harness.KafkaTools(s.t), "java", "testdata/logins/RoundTrip.java", reauthentications)
	for _, a := range all {
		words = append(words, s.propertiesFile(a, "bootstrap.servers="+s.addresses[a.listener], "client.id="+a.topic()))
	}
	return strings.Fields(check.Output(s.t, "", words...))
}

func (s *site) librdkafka(a attempt) map[string]string {
	p := map[string]string{"bootstrap.servers": s.addresses[a.listener], "security.protocol": a.protocol(), "ssl.ca.location": s.file("ca.pem")}
	switch {
	case a.listener == mutualTLS:
		p["ssl.certificate.location"], p["ssl.key.location"] = s.file("alice.crt"), s.file("alice.key")
		return p
	case a.listener == unsigned:
		p["enable.sasl.oauthbearer.unsecure.jwt"], p["sasl.oauthbearer.config"] = "true", "principal=alice"
	case a.mechanism == oauth:
		p["sasl.oauthbearer.method"], p["sasl.oauthbearer.token.endpoint.url"] = "oidc", s.provider.URL+"/token"
		p["sasl.oauthbearer.client.id"], p["sasl.oauthbearer.client.secret"] = "alice", oauthtest.Secret
	case a.mechanism == gssapi:
		p["sasl.kerberos.min.time.before.relogin"] = "0" // uses the ticket cache without running kinit
	default:
		p["sasl.username"], p["sasl.password"] = "alice", password
	}
	p["sasl.mechanism"] = a.mechanism
	return p
}

func withKcat(s *site, a attempt) string {
	words := append(s.env(), harness.Need(s.t, "kcat", "apt-get install kcat"), "-b", s.addresses[a.listener], "-t", a.topic(), "-p", "0")
	for key, value := range s.librdkafka(a) {
		words = append(words, "-X", key+"="+value)
	}
	check.Output(s.t, a.topic()+"\n", append(words, "-P")...)
	return strings.TrimSpace(check.Output(s.t, "", append(words, "-C", "-o", "0", "-c", "1", "-X", "fetch.wait.max.ms=20")...))
}

// script runs a program that reads a list of topics and settings, and prints what it consumed.
func script(s *site, language *harness.Language, file string, all []attempt, settings func(attempt) any) []string {
	var jobs []map[string]any
	for _, a := range all {
		jobs = append(jobs, map[string]any{"topic": a.topic(), "settings": settings(a)})
	}
	input, err := json.Marshal(jobs)
	check.NoError(s.t, err)
	_, interpreter := language.Ready(s.t)
	return strings.Fields(check.Output(s.t, string(input), slices.Concat(s.env(), interpreter, []string{"testdata/logins/" + file})...))
}

func withConfluent(s *site, all []attempt) []string {
	return script(s, harness.Python, "round_trip.py", all, func(a attempt) any { return s.librdkafka(a) })
}

func withKafkaJS(s *site, all []attempt) []string {
	return script(s, harness.JavaScript, "round_trip.js", all, func(a attempt) any {
		settings := map[string]any{"brokers": []string{s.addresses[a.listener]}}
		tls := map[string]string{"ca": string(s.ca.ChainPEM())}
		if a.usesTLS() {
			settings["ssl"] = tls
		}
		if a.listener == mutualTLS {
			tls["cert"], tls["key"] = string(s.alice.ChainPEM()), string(s.alice.KeyPEM(s.t))
		} else {
			settings["sasl"] = map[string]string{
				"mechanism": strings.ToLower(a.mechanism), "username": "alice", "password": password, "token": s.provider.Token("alice", nil),
			}
		}
		return settings
	})
}

// TestRefusalOfKafkaJSIsLogged covers a client that does not notice OAUTHBEARER's error reply.
func TestRefusalOfKafkaJSIsLogged(t *testing.T) {
	t.Parallel()
	s := startSite(t, siteOptions{kind: harness.Klamm})
	input, err := json.Marshal([]map[string]any{{"topic": "t", "settings": map[string]any{
		"brokers": []string{s.addresses[saslPlaintext]}, "retry": map[string]int{"retries": 0},
		"sasl": map[string]string{"mechanism": "oauthbearer", "token": s.provider.Token("alice", map[string]any{"aud": "other"})},
	}}})
	check.NoError(t, err)
	_, interpreter := harness.JavaScript.Ready(t)
	if _, err := check.TryOutput(t, string(input), slices.Concat([]string{"env"}, interpreter, []string{"testdata/logins/round_trip.js"})...); err == nil {
		t.Fatal("a token for another audience was accepted")
	}
	s.Logged(s.Nodes[0], "the token's audience")
}
