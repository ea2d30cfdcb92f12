package ansible

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// Loader loads the text of a site as every command would, and returns its problems.
type Loader func(ctx context.Context, text []byte) diag.List

func (load Loader) errors(ctx context.Context, text []byte) diag.List {
	return slices.DeleteFunc(load(ctx, text), func(d *hcl.Diagnostic) bool { return d.Severity != hcl.DiagError })
}

// blame returns the first error in each host or node of a text, by the name of its block.
func blame(text []byte, problems diag.List) map[string]string {
	file, _ := hclsyntax.ParseConfig(text, "", hcl.InitialPos) // problems has what is wrong
	causes := map[string]string{}
	for _, d := range problems {
		if d.Subject == nil {
			continue
		}
		for _, b := range file.BlocksAtPos(d.Subject.Start) {
			if b.Type == "host" || b.Type == "node" {
				causes[b.Labels[0]] = cmp.Or(causes[b.Labels[0]], d.Detail, d.Summary)
			}
		}
	}
	return causes
}
