// Package manual gives the program the pages under docs, so that its advice can be followed
// without a checkout.
//
// Only a package in that directory can embed the pages, and such a package is public and may
// export nothing. It therefore hands them over here. Whoever reads Pages must import it:
//
//	import _ "github.com/klamm/klamm/docs"
package manual

import "embed"

// Pages holds the Markdown files, by their paths below docs. Package docs sets it.
var Pages embed.FS
