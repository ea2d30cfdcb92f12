//go:build !nomanual

// Package docs embeds the manual for pxrun docs.
package docs

import "embed"

// Pages has the manual's text files, by their paths below docs/.
//
//go:embed *.md */*.md reference/modules/*.md openapi.json
var Pages embed.FS
