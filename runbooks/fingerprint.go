package runbooks

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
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
			switch {
			case b.Type == "locals" && d.libraryOf[file] != nil:
				parts["library."+d.libraryOf[file].Name] = append(parts["library."+d.libraryOf[file].Name], b)
			case b.Type == "locals":
				for name, a := range b.Body.Attributes {
					parts["local."+name] = []hclsyntax.Node{a}
				}
			case len(b.Labels) == 0, b.Type == "library":
			case b.Type == "hook", b.Type == "defaults":
				parts["runbook."+b.Labels[0]] = append(parts["runbook."+b.Labels[0]], b)
			default:
				parts[b.Type+"."+b.Labels[0]] = append(parts[b.Type+"."+b.Labels[0]], b)
			}
		}
	}
	return parts
}

// sourceWalk collects the parts of a site that a runbook depends on, by following references. Its reach methods add the
// content of each part to found, under the part's name.
type sourceWalk struct {
	d     *Document
	parts map[string][]hclsyntax.Node
	found map[string][]byte
	// runbooks are the names that were reached as runbooks, including those that the site does not declare.
	runbooks []string
}

func (d *Document) newSourceWalk(parts map[string][]hclsyntax.Node) *sourceWalk {
	return &sourceWalk{d: d, parts: parts, found: map[string][]byte{}}
}

// reachRun adds a runbook with its gates, hosts, libraries and files.
func (w *sourceWalk) reachRun(rb *engine.Runbook) {
	w.reach("runbook." + rb.Name)
	w.reach("gate")
	if rb.Cluster != nil {
		w.reach("cluster." + rb.Cluster.Name)
	}
	hosts := slices.Compact(slices.Sorted(slices.Values(hostsOfSteps(rb.Steps))))
	w.found["the selection of hosts"] = []byte(strings.Join(hosts, " "))
	for _, name := range hosts {
		w.reach("host." + name)
		if h, ok := w.d.Site.Host(name); ok && h.Cluster != "" {
			w.reach("cluster." + h.Cluster)
		} else if h.Guest != nil { // a guest is declared in a group
			for _, group := range h.Groups {
				w.reach("group." + group)
			}
		}
	}
	for _, g := range w.d.Site.Groups { // they give their hosts variables
		if slices.ContainsFunc(g.Hosts, func(host string) bool { _, in := slices.BinarySearch(hosts, host); return in }) {
			w.reach("group." + g.Name)
		}
	}
	w.reachLibraries(rb)
	w.reachFiles()
}

// reach adds the named part and everything that it refers to. A name without a dot, such as "gate", means all parts of
// that kind.
func (w *sourceWalk) reach(name string) {
	kind, label, named := strings.Cut(name, ".")
	if _, seen := w.found[name]; seen || kind == "secret" {
		return
	}
	if kind == "runbook" && !slices.Contains(w.runbooks, label) {
		w.runbooks = append(w.runbooks, label)
	}
	w.reachLibraryOf(kind, label)
	switch {
	case kind == "library":
		w.reachLibrary(label)
	case kind == "var":
		for _, v := range w.d.Variables {
			if (!named || v.Name == label) && !secret.Is(v.Value) {
				w.found["var."+v.Name] = canonical(v.Value)
			}
		}
	case !named:
		for _, part := range slices.Sorted(maps.Keys(w.parts)) {
			if strings.HasPrefix(part, kind+".") {
				w.reach(part)
			}
		}
	case len(w.parts[name]) > 0:
		w.found[name] = nil // references may be circular
		var content []byte
		for _, node := range w.parts[name] {
			content = w.appendNode(content, node)
		}
		w.found[name] = content
		if kind == "runbook" {
			w.reachScript(w.d.ScriptOf(label))
		}
	case kind == "host": // a node is declared in its cluster
		if h, ok := w.d.Site.Host(label); ok && h.Cluster != "" {
			w.reach("cluster." + h.Cluster)
		}
	}
}

// reachScript adds the modules, runbooks and hosts that a runbook's script names. s may be nil.
func (w *sourceWalk) reachScript(s *Script) {
	if s == nil {
		return
	}
	for _, name := range s.tasks {
		w.reach("runbook." + name)
		w.reach("module." + name)
	}
	for _, name := range s.Hosts {
		w.reach("host." + name)
	}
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
			attr := *n.Body.Attributes[name]
			if n.Type == "locals" {
				attr.Name = "local." + name // it is not an SSH setting, whatever its name
			}
			content = w.appendNode(content, &attr)
		}
		for _, inner := range n.Body.Blocks {
			content = w.appendNode(content, inner)
		}
		return append(content, '}')
	case *hclsyntax.Attribute:
		if n.Name == "host_key" { // an SSH setting too
			return content
		}
		w.reachReferences(n.Expr)
		tokens, _ := hclsyntax.LexConfig(append(slices.Clone(w.d.text(n.Range())), '\n'), "", hcl.InitialPos)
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
		if t.RootName() == "local" && w.d.libraryOf[t.SourceRange().Filename] != nil {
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
	var hidden []hcl.Range
	_ = hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics {
		switch call, ok := n.(*hclsyntax.FunctionCallExpr); {
		case !ok || len(call.Args) == 0:
		case call.Name == "sensitive":
			hidden = append(hidden, call.Range())
		case call.Name == "env" && !slices.ContainsFunc(hidden, call.Range().Overlaps):
			if name, _ := call.Args[0].Value(nil); name.IsKnown() && !name.IsNull() && name.Type() == cty.String {
				sum := w.d.inputs["$"+name.AsString()]
				w.found["$"+name.AsString()] = sum[:]
			}
		}
		return nil
	})
}

// reachFiles adds the files that the site has read, except files that only unrelated parts name, such as a schedule's
// calendar.
func (w *sourceWalk) reachFiles() {
	var reachedTexts, siteTexts [][]byte
	for _, content := range w.found {
		reachedTexts = append(reachedTexts, content)
	}
	for _, file := range w.d.Names {
		siteTexts = append(siteTexts, w.d.Files[file].Bytes)
	}
	for path, sum := range w.d.reads {
		mentionsFile := func(text []byte) bool { return bytes.Contains(text, []byte(filepath.Base(path))) }
		mentionedByRunbook := slices.ContainsFunc(reachedTexts, mentionsFile)
		if w.isCoveredByLibrary(path, mentionedByRunbook) {
			continue
		}
		// A file that nothing mentions has a computed name, so the runbook may be its reader.
		if mentionedByRunbook || !slices.ContainsFunc(siteTexts, mentionsFile) {
			w.found[relative(w.d.folder(), w.d.locate(path))] = sum[:]
			if w.d.seen.readsVariables(path) {
				w.reach("var")
			}
		}
	}
}

func (d *Document) text(r hcl.Range) []byte {
	if file := d.Files[r.Filename]; file != nil {
		return r.SliceBytes(file.Bytes)
	}
	return nil
}
