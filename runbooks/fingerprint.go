package runbooks

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
)

// A resume must notice if the site was edited after the run began. So a run stores a fingerprint of each part of the
// site that it depends on. A part is a top-level block, a local value, a variable or a file. sourceWalk finds the parts
// by following references, starting from the runbook.

// Sources fingerprints each part of the site that shapes a runbook, by names such as "runbook.site", "var.size" and
// "gates/pg.lua". Other machines get the same result for the same site. So it leaves out what may differ between them, or
// cannot change what the run does: comments and layout, SSH settings, secrets, schedules, notifications, and all that the
// runbook does not refer to. salt keeps fingerprints of different runs apart.
func (d *Document) Sources(rb *engine.Runbook, salt string) map[string]string {
	w := d.newSourceWalk(d.declarationsByName())
	w.reachRun(rb)
	prints := make(map[string]string, len(w.found))
	for name, content := range w.found {
		h := hmac.New(sha256.New, []byte(salt))
		_, _ = h.Write(content) // a hash does not fail
		prints[name] = hex.EncodeToString(h.Sum(nil)[:8])
	}
	return prints
}

// declarationsByName returns the top-level blocks and the local values of the files, by the names that refer to them.
// The hooks and defaults of a runbook count as the runbook.
func (d *Document) declarationsByName() map[string][]hclsyntax.Node {
	parts := map[string][]hclsyntax.Node{}
	for _, file := range d.filesWithLibraries() {
		body, ok := d.Files[file].Body.(*hclsyntax.Body)
		if !ok {
			continue
		}
		for _, b := range body.Blocks {
			d.indexDeclaration(parts, file, b)
		}
	}
	return parts
}

// indexDeclaration adds a top-level block of a file to parts.
func (d *Document) indexDeclaration(parts map[string][]hclsyntax.Node, file string, b *hclsyntax.Block) {
	var part string
	switch {
	case b.Type == "locals" && d.libraryOf[file] != nil: // all local values of a library form one part
		part = "library." + d.libraryOf[file].Name
	case b.Type == "locals": // each local value of the site is a part
		for name, a := range b.Body.Attributes {
			parts["local."+name] = []hclsyntax.Node{a}
		}
		return
	case len(b.Labels) == 0, b.Type == "library": // not a part
		return
	case b.Type == "hook", b.Type == "defaults":
		part = "runbook." + b.Labels[0]
	default:
		part = b.Type + "." + b.Labels[0]
	}
	parts[part] = append(parts[part], b)
}
