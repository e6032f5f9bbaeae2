package topiccmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// parseSchemas checks the flags that decide how keys and values are encoded.
func (f *produceFlags) parseSchemas(cmd *cobra.Command) error {
	anyGiven := func(names ...string) bool { return slices.ContainsFunc(names, cmd.Flags().Changed) }
	f.encode = f.encode || anyGiven("schema-registry", "key-schema", "value-schema", "key-message", "value-message", "proto-file", "proto-path")
	if anyGiven("proto-file") && (anyGiven("schema-registry", "key-schema") || cmp.Or(f.valueSchema.Schema, decode.NoSchema) != decode.NoSchema) {
		return cli.Usagef("--proto-file writes no schema ID, so it excludes --schema-registry, --key-schema, and any --value-schema but none")
	}
	return f.parseErasure(cmd)
}

func (f *produceFlags) loadEncoder(ctx context.Context, cmd *cobra.Command) (err error) {
	decoder := new(decode.Decoder)
	if len(f.proto.Files) == 0 {
		if decoder, err = f.Decoder(cmd, f.registry); err != nil {
			return err
		}
		if !decoder.HasRegistry() {
			return cli.Usagef("encoding needs --schema-registry, or %s in the profile; for Protobuf, --proto-file also serves", decode.URLKey)
		}
	} else {
		f.proto.KeyMessages = strings.Fields(f.keySchema.Message)
		if f.valueSchema.Schema != decode.NoSchema {
			f.proto.ValueMessages = []string{f.valueSchema.Message}
		}
	}
	if err := f.proto.Load(ctx, decoder); err != nil {
		return err
	}
	encoder, err := decoder.Encoder(ctx, f.options.Topic, f.keySchema, f.valueSchema)
	encoder.SetMemory(f.format.memory.encodingBytes())
	f.format.encode = encoder.Encode
	return err
}

// schemaWarnings returns a check that warns once each of a key and a value without a schema's ID, if the profile's
// registry has their subject. It asks the registry when it sees the first such record.
func (f *produceFlags) schemaWarnings(ctx context.Context, cmd *cobra.Command) func(*admin.Record) []string {
	none := func(*admin.Record) []string { return nil }
	if f.encode && len(f.proto.Files) == 0 {
		return none
	}
	decoder, err := f.Decoder(cmd, "")
	if err != nil || !decoder.HasRegistry() { // A plain write does not depend on the registry's properties.
		return none
	}
	advice := "to encode JSON by that schema, pass --encode"
	if f.encode {
		advice += " in place of --proto-file"
	}
	var hasAsked bool
	var keySchema, valueSchema string
	return func(r *admin.Record) (warnings []string) {
		if hasAsked && keySchema == "" && valueSchema == "" {
			return nil
		}
		keyIsPlain, valueIsPlain := decode.PlainParts(r)
		if !hasAsked && (keyIsPlain || valueIsPlain) {
			hasAsked = true
			if keySchema, valueSchema, err = decoder.TopicSchemas(ctx, f.options.Topic); err != nil {
				warnings = append(warnings, fmt.Sprintf("cannot tell whether %s expects a schema: %v", f.options.Topic, err))
			}
		}
		warn := func(part string, isPlain bool, schema *string) {
			if isPlain && *schema != "" {
				warnings = append(warnings, fmt.Sprintf("a %s is sent without a schema, although the registry has %s, and consumers may fail on it; %s", part, *schema, advice))
				*schema = ""
			}
		}
		warn("key", keyIsPlain, &keySchema)
		warn("value", valueIsPlain, &valueSchema)
		return warnings
	}
}
