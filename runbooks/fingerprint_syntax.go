package runbooks

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// A resume compares fingerprints of the site's parts, such as "runbook.site", to notice edits (see fingerprint.go). This
// file produces the text that is hashed for one part: its tokens, with sorted attributes, and without comments, layout
// and SSH settings. w.parts has each part's syntax, and w.found receives the text. Each reference on the way is passed to
// w.reach, which adds the part that it names.

// reachDeclaration adds the normalized text of a part that is written in the site's files.
func (w *sourceWalk) reachDeclaration(name string) {
	w.found[name] = nil // marks the part as seen, because references may be circular
	var content []byte
	for _, node := range w.parts[name] {
		content = w.appendNode(content, node)
	}
	w.found[name] = content
}

// appendNode appends the tokens of a block or an attribute to content, and adds the parts that the node refers to.
func (w *sourceWalk) appendNode(content []byte, node hclsyntax.Node) []byte {
	switch n := node.(type) {
	case *hclsyntax.Block:
		if n.Type == "ssh" { // logins may differ between controllers
			return content
		}
		if n.Type == "task" && len(n.Labels) > 0 {
			w.reach("runbook." + n.Labels[0])
			w.reach("module." + n.Labels[0])
		}
		content = append(content, n.Type+" "+strings.Join(n.Labels, "\x00")+"{"...)
		for _, name := range slices.Sorted(maps.Keys(n.Body.Attributes)) {
			if isSSHSetting := name == "host_key" && n.Type != "locals"; !isSSHSetting {
				content = w.appendNode(content, n.Body.Attributes[name])
			}
		}
		for _, inner := range n.Body.Blocks {
			content = w.appendNode(content, inner)
		}
		return append(content, '}')
	case *hclsyntax.Attribute:
		w.reachReferences(n.Expr)
		tokens, _ := hclsyntax.LexConfig(append(slices.Clone(w.doc.text(n.Range())), '\n'), "", hcl.InitialPos)
		for _, t := range tokens {
			if t.Type != hclsyntax.TokenComment && t.Type != hclsyntax.TokenNewline {
				content = append(append(content, t.Bytes...), 0)
			}
		}
	}
	return content
}

func (w *sourceWalk) reachReferences(expr hclsyntax.Expression) {
	for _, t := range expr.Variables() {
		if t.RootName() == "local" && w.doc.libraryOf[t.SourceRange().Filename] != nil {
			continue // reachLibrary adds the library's locals
		}
		if label, ok := step(t, 1); ok {
			w.reach(t.RootName() + "." + label)
		} else {
			w.reach(t.RootName())
		}
	}
	w.reachEnvironment(expr)
}

// reachEnvironment adds the variables that an expression reads with env("NAME"), except inside sensitive(…).
func (w *sourceWalk) reachEnvironment(expr hclsyntax.Expression) {
	var sensitive []hcl.Range
	for _, n := range syntaxNodesIn(expr) { // outer calls come first
		call, ok := n.(*hclsyntax.FunctionCallExpr)
		if !ok || len(call.Args) == 0 {
			continue
		}
		if call.Name == "sensitive" {
			sensitive = append(sensitive, call.Range())
		}
		if call.Name != "env" || slices.ContainsFunc(sensitive, call.Range().Overlaps) {
			continue
		}
		if name, _ := call.Args[0].Value(nil); name.IsKnown() && !name.IsNull() && name.Type() == cty.String {
			part := "$" + name.AsString()
			checksum := w.doc.inputs[part] // recorded when the site was loaded
			w.found[part] = checksum[:]
		}
	}
}

func (d *Document) text(r hcl.Range) []byte {
	if file := d.Files[r.Filename]; file != nil {
		return r.SliceBytes(file.Bytes)
	}
	return nil
}
