package cli

import (
	"maps"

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
