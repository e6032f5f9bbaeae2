// Package docs embeds the manual, which the web console and klamm manual show.
package docs

import "embed"

//go:embed *.md */*.md
var pages embed.FS

// Pages returns the Markdown files, by their paths below docs.
func Pages() embed.FS { return pages }
