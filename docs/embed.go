// Package docs embeds the manual, which the web console serves. It exports nothing.
package docs

import (
	"embed"

	"github.com/klamm/klamm/internal/base/manual"
)

//go:embed *.md */*.md
var pages embed.FS

func init() { manual.Pages = pages }
