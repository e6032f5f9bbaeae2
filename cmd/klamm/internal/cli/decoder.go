package cli

import (
	"context"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/internal/security/clientfile"
)

// Decoder returns a decoder with the registry at url, or else with that of the client properties.
func (f *ClusterFlags) Decoder(cmd *cobra.Command, url string) (*decode.Decoder, error) {
	cfg, err := f.Config(cmd)
	if err != nil {
		return nil, err
	}
	properties := clientfile.Properties(maps.Clone(cfg.Properties))
	if url != "" && properties.SetRegistry(url) {
		Warnf(cmd, "%s does not name this registry in %s, so its login is not sent there", f.File, decode.URLKey)
	}
	decoder, err := newDecoder(properties)
	if err != nil {
		return nil, Usage(err)
	}
	return decoder, nil
}

func newDecoder(properties clientfile.Properties) (*decode.Decoder, error) {
	if properties[decode.URLKey] != "" {
		if err := properties.TranslateRegistry(); err != nil {
			return nil, err
		}
	}
	return decode.New(properties)
}

// ProtoFlags are the flags that name local .proto files.
type ProtoFlags struct {
	Files, ImportPaths []string
	// KeyMessages and ValueMessages have entries of the form [TOPIC=]TYPE.
	KeyMessages, ValueMessages []string
}

// RegisterFiles adds the flags for the files.
func (f *ProtoFlags) RegisterFiles(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.Files, "proto-file", nil, ".proto file with the message types, for Protobuf without a registry (repeatable)")
	cmd.Flags().StringArrayVar(&f.ImportPaths, "proto-path", nil, "directory to which the imports of a --proto-file are relative (repeatable)")
}

// RegisterMessages adds the flags for the message types. The form is how the help writes their values.
func (f *ProtoFlags) RegisterMessages(cmd *cobra.Command, form string) {
	cmd.Flags().StringArrayVar(&f.ValueMessages, "value-message", nil, "message type of the values in a --proto-file, as "+form+" (repeatable)")
	cmd.Flags().StringArrayVar(&f.KeyMessages, "key-message", nil, "message type of the keys in a --proto-file, as "+form+" (repeatable)")
}

// Load compiles the files for a decoder. If no type is named, the values have the only type of the files.
func (f *ProtoFlags) Load(ctx context.Context, decoder *decode.Decoder) error {
	hasMessages := len(f.KeyMessages)+len(f.ValueMessages) > 0
	switch {
	case len(f.Files) == 0 && (hasMessages || len(f.ImportPaths) > 0):
		return Usagef("--proto-path, --key-message and --value-message need --proto-file")
	case len(f.Files) == 0:
		return nil
	}
	files := decode.ProtoFiles{Files: f.Files, ImportPaths: f.ImportPaths, Keys: byTopic(f.KeyMessages), Values: byTopic(f.ValueMessages)}
	if !hasMessages {
		files.Values[""] = ""
	}
	if err := decoder.LoadProtoFiles(ctx, files); err != nil {
		return Usagef("--proto-file: %w", err)
	}
	return nil
}

func byTopic(entries []string) map[string]string {
	types := map[string]string{}
	for _, entry := range entries {
		topic, name, hasTopic := strings.Cut(entry, "=")
		if !hasTopic {
			topic, name = "", entry
		}
		types[topic] = name
	}
	return types
}
