package offline

import (
	"crypto/rand"
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/auth/scram"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata/record"
)

// parseScram reads one --add-scram, in the notation of Kafka's tool:
//
//	SCRAM-SHA-256=[name=alice,password=secret]
//	SCRAM-SHA-512=[name=alice,iterations=8192,salt="N3E=",saltedpassword="YCE="]
//
// Salt and salted password are in base64. A value may stand in quotes.
func parseScram(text string) (*record.UserScramCredential, error) {
	name, body, ok := strings.Cut(text, "=")
	if !ok {
		if text != "SCRAM-SHA-256" && text != "SCRAM-SHA-512" {
			text = "[hidden]" // it may be a password
		}
		return nil, invalidf("Failed to find equals sign in SCRAM argument '%s'", text)
	}
	mechanism, ok := map[string]scram.Mechanism{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}[name]
	if !ok {
		return nil, invalidf("The add-scram mechanism %s is not supported.", config.HideSecrets(name))
	}
	fields, err := scramFields(body)
	if err != nil {
		return nil, err
	}
	c := &record.UserScramCredential{Mechanism: int8(mechanism), Name: fields["name"], Iterations: scram.MinIterations}
	if c.Name == "" {
		return nil, invalidf("You must supply 'name' to add-scram")
	}
	if text, ok := fields["iterations"]; ok {
		n, err := strconv.ParseInt(text, 10, 32)
		switch {
		case err != nil:
			return nil, invalidf("Failed to parse iterations count: %s", config.HideSecrets(text))
		case n < scram.MinIterations:
			return nil, invalidf("The 'iterations' value must be >= %d for add-scram using %s", scram.MinIterations, name)
		case n > scram.MaxIterations:
			return nil, invalidf("The 'iterations' value must be <= %d for add-scram using %s", scram.MaxIterations, name)
		}
		c.Iterations = int32(n)
	}
	if text, ok := fields["salt"]; ok {
		if c.Salt, err = base64.StdEncoding.DecodeString(text); err != nil {
			return nil, invalidf("Failed to decode given salt: invalid base64")
		}
	} else {
		c.Salt = make([]byte, 24)
		_, _ = rand.Read(c.Salt) // never fails (crypto/rand)
	}
	salted, err := saltedPassword(mechanism, fields, c)
	if err != nil {
		return nil, err
	}
	c.StoredKey, c.ServerKey = mechanism.Keys(salted)
	return c, nil
}

func saltedPassword(mechanism scram.Mechanism, fields map[string]string, c *record.UserScramCredential) ([]byte, error) {
	password, hasPassword := fields["password"]
	given, hasSalted := fields["saltedpassword"]
	_, hasSalt := fields["salt"]
	switch {
	case hasPassword == hasSalted || (hasPassword && password == ""):
		return nil, invalidf("You must supply one of 'password' or 'saltedpassword' to add-scram")
	case hasPassword:
		return mechanism.SaltedPassword(password, c.Salt, int(c.Iterations))
	case !hasSalt:
		return nil, invalidf("You must supply 'salt' with 'saltedpassword' to add-scram")
	}
	salted, err := base64.StdEncoding.DecodeString(given)
	if err != nil || len(salted) == 0 {
		return nil, invalidf("Failed to decode given saltedpassword: invalid base64")
	}
	return salted, nil
}

// scramFields reads [key=value,...].
func scramFields(text string) (map[string]string, error) {
	text, ok := strings.CutPrefix(text, "[")
	if !ok {
		return nil, invalidf("Expected configuration string to start with [")
	}
	text, ok = strings.CutSuffix(text, "]")
	if !ok {
		return nil, invalidf("Expected configuration string to end with ]")
	}
	fields := make(map[string]string)
	for part := range strings.SplitSeq(text, ",") {
		key, value, ok := strings.Cut(part, "=")
		if !ok {
			return nil, invalidf("No equals sign found in a SCRAM component; expected key=value, separated by commas")
		}
		if unquoted, ok := strings.CutPrefix(value, `"`); ok {
			if value, ok = strings.CutSuffix(unquoted, `"`); !ok {
				return nil, invalidf("The quote that opens '%s' is not closed; a value cannot hold a comma", key)
			}
		}
		fields[key] = value
	}
	known := []string{"iterations", "name", "password", "salt", "saltedpassword"}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains(known, key) {
			return nil, invalidf("Unknown SCRAM configurations: %s; valid are %s", key, strings.Join(known, ", "))
		}
	}
	return fields, nil
}
