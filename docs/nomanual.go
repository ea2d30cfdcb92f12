//go:build nomanual

package docs

import "embed"

// Pages is empty in the simulations, so that their results stay in Go's cache after an edit of the manual.
var Pages embed.FS
