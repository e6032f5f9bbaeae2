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
