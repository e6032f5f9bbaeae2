package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/config/properties"
)

// FuzzProvidedValuesStayHidden sets a key to a value that refers to a secret.
func FuzzProvidedValuesStayHidden(f *testing.F) {
	for name := range staticIndex {
		f.Add(name, "${env:S}")
	}
	f.Add("listeners", "PLAINTEXT://a:${env:S}")
	f.Add("advertised.listeners", "PLAINTEXT://<${env:S}>:1")
	f.Add("plugin.password", `"${env:S}${:}${env:a:b}"`)
	const secret = "hunter2"
	base, err := properties.Parse(strings.NewReader(minimal + providers + "config.providers=env"))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, key, value string) {
		if strings.Contains(strings.ToLower(key+value), secret) {
			t.Skip("the input itself contains the secret")
		}
		props := append(slices.Clone(base), properties.Property{Key: key, Value: value})
		c, err := ParseWithEnv("server.properties", props, []string{"S=" + secret})
		text := fmt.Sprint(err)
		if err == nil {
			text = fmt.Sprint(c.Warnings)
		}
		if strings.Contains(strings.ToLower(text), secret) {
			t.Error(text)
		}
	})
}

func TestProviderInUseCannotChangeForAllBrokers(t *testing.T) {
	const list, class, paths = "config.providers=f", "config.providers.f.class=C", "config.providers.f.param.allowed.paths=/a"
	const use = "listener.name.in.ssl.key.password=${f:/S3cret:key}"
	configs := func(text string) map[string]string {
		all := make(map[string]string)
		for setting := range strings.FieldsSeq(text) {
			name, value, _ := strings.Cut(setting, "=")
			all[name] = value
		}
		return all
	}
	declared := list + " " + class
	for _, test := range []struct {
		own, now, next string
		refused        bool
	}{
		{use, declared, class, true},
		{use, declared, list, true},
		{use, declared, declared + "2", true},
		{use, declared, declared + " " + paths, true},
		{use + " " + list, class, "", true},
		{use, declared, list + ",g config.providers.g.class=C num.io.threads=4 " + class, false},
		{use + " " + paths, declared, declared + " " + paths, false},
		{use + " " + declared, declared, "", false},
		{use, list, declared, false}, // a repair
		{use, "", "", false},         // the node's file declares it
		{"", declared, "", false},
	} {
		err := ValidateProviderChange(1, configs(test.own), configs(test.now), configs(test.next))
		if (err != nil) != test.refused || err != nil && strings.Contains(err.Error(), "S3cret") {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

func TestReferenceToAKnownPluginNamesItsReplacement(t *testing.T) {
	_, _, err := Providers{Static: map[string]string{
		"config.providers": "s", "config.providers.s.class": "io.strimzi.kafka.KubernetesSecretConfigProvider",
	}}.Resolve("${s:namespace/secret:key}")
	if err == nil || !strings.Contains(err.Error(), "mount the Secret") {
		t.Errorf("got %v", err)
	}
}
