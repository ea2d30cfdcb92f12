//go:build !nomanual

// Package docs embeds the manual for pxrun docs.
package docs

import "embed"

// Pages has the users' text files, by their paths below docs/. The developers' pages stay in the source.
//
//go:embed README.md glossary.md performance.md proved.md guides/*.md reference/*.md reference/modules/*.md openapi.json
var Pages embed.FS
