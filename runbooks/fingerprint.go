package runbooks

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/zclconf/go-cty/cty"
)

// A resume must notice if the site was edited after the run began. So a run stores a fingerprint of each part of the site that
// it depends on: a top-level block, a local value, a variable, a file or a whole library. Parts have names such as "host.pve1".
//
// sourceWalk starts from the runbook. To reach a part means to record its content, and then to reach all that it refers to. The
// content of a block is its tokens, with sorted attributes, and without comments, layout and SSH settings.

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

// SourcesToStore is Sources for a run's record, which is copied to hosts. A file with a secret gets a checkout.SlowSum of its
// fingerprint, so that guessing the secret is expensive. redact shows which texts hold a secret.
func (d *Document) SourcesToStore(rb *engine.Runbook, salt string, redact func(string) string) map[string]string {
	prints := d.Sources(rb, salt)
	for path := range d.reads {
		path = d.locate(path)
		name := checkout.PathFrom(d.folder(), path)
		if info, err := os.Stat(path); prints[name] == "" || err != nil || !info.Mode().IsRegular() {
			continue
		}
		if text, err := os.ReadFile(path); err != nil || redact(string(text)) != string(text) {
			prints[name] = checkout.SlowSum(name, prints[name])
		}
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

// sourceWalk collects the parts of a site that a runbook depends on, by following references. Its reach methods add the
// content of each part to found, under the part's name.
type sourceWalk struct {
	doc   *Document
	parts map[string][]hclsyntax.Node
	found map[string][]byte
	// runbooks are the names that were reached as runbooks, including those that the site does not declare.
	runbooks []string
}

func (d *Document) newSourceWalk(parts map[string][]hclsyntax.Node) *sourceWalk {
	return &sourceWalk{doc: d, parts: parts, found: map[string][]byte{}}
}

// reachRun adds a runbook with its gates, hosts, libraries and files.
func (w *sourceWalk) reachRun(rb *engine.Runbook) {
	w.reach("runbook." + rb.Name)
	w.reach("gate")
	if rb.Cluster != nil {
		w.reach("cluster." + rb.Cluster.Name)
	}
	w.reachSelectedHosts(rb)
	w.reachLibraries(rb)
	w.reachFiles()
}

// reachSelectedHosts adds the list of the runbook's hosts, and their declarations, clusters and groups.
func (w *sourceWalk) reachSelectedHosts(rb *engine.Runbook) {
	hosts := lists.SortedSet(hostsOfSteps(rb.Steps))
	w.found["the selection of hosts"] = []byte(strings.Join(hosts, " "))
	for _, name := range hosts {
		w.reach("host." + name)
		if h, ok := w.doc.Site.Host(name); ok && h.Cluster != "" {
			w.reach("cluster." + h.Cluster)
		} else if h.Guest != nil { // a guest is declared in a group
			for _, group := range h.Groups {
				w.reach("group." + group)
			}
		}
	}
	for _, g := range w.doc.Site.Groups { // they give their hosts variables
		if slices.ContainsFunc(g.Hosts, func(host string) bool { _, in := slices.BinarySearch(hosts, host); return in }) {
			w.reach("group." + g.Name)
		}
	}
}

// reach adds the named part and everything that it refers to. A name without a dot, such as "gate", means all parts of
// that kind.
func (w *sourceWalk) reach(name string) {
	kind, label, named := strings.Cut(name, ".")
	if _, seen := w.found[name]; seen || kind == "secret" {
		return
	}
	if kind == "runbook" {
		w.runbooks = lists.AppendNew(w.runbooks, label)
	}
	w.reachLibraryOf(kind, label) // if the part comes from a library
	switch {
	case kind == "library":
		w.reachLibrary(label)
	case kind == "var":
		w.reachVariables(name)
	case !named:
		w.reachAllOfKind(kind)
	case len(w.parts[name]) > 0:
		w.reachDeclaration(name)
		if kind == "runbook" {
			w.reachScript(w.doc.ScriptOf(label))
		}
	case kind == "host": // a node is declared in its cluster
		if h, ok := w.doc.Site.Host(label); ok && h.Cluster != "" {
			w.reach("cluster." + h.Cluster)
		}
	}
}

// reachVariables adds the value of "var.NAME", or of all variables for "var". It omits secret values.
func (w *sourceWalk) reachVariables(name string) {
	for _, v := range w.doc.Variables {
		part := "var." + v.Name
		if (name == "var" || name == part) && !secret.Is(v.Value) {
			w.found[part] = canonical(v.Value)
		}
	}
}

func (w *sourceWalk) reachAllOfKind(kind string) {
	for _, part := range slices.Sorted(maps.Keys(w.parts)) {
		if strings.HasPrefix(part, kind+".") {
			w.reach(part)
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

// reachFiles adds the files that the site has read, except files that only unrelated parts name, such as a schedule's
// calendar.
func (w *sourceWalk) reachFiles() {
	reachedTexts := slices.Collect(maps.Values(w.found))
	siteTexts := lists.Map(w.doc.Names, func(file string) []byte { return w.doc.Files[file].Bytes })
	for path, sum := range w.doc.reads {
		mentionsFile := func(text []byte) bool { return bytes.Contains(text, []byte(filepath.Base(path))) }
		mentionedByRunbook := slices.ContainsFunc(reachedTexts, mentionsFile)
		if w.isCoveredByLibrary(path, mentionedByRunbook) {
			continue
		}
		// A file that nothing mentions has a computed name, so the runbook may be its reader.
		if mentionedByRunbook || !slices.ContainsFunc(siteTexts, mentionsFile) {
			w.found[checkout.PathFrom(w.doc.folder(), w.doc.locate(path))] = sum[:]
			if w.doc.seen.readsVariables(path) { // the file itself may use any variable
				w.reach("var")
			}
		}
	}
}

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

// reachLibrary adds a library's digest to the sources that are fingerprinted for a runbook (see Document.Sources). The
// name "" adds all libraries.
func (w *sourceWalk) reachLibrary(name string) {
	for _, lib := range w.doc.Libraries {
		part := "library." + lib.Name
		if w.found[part] != nil || (name != "" && lib.Name != name) {
			continue
		}
		w.found[part] = lib.Digest
		for _, locals := range w.parts[part] {
			w.appendNode(nil, locals) // only to follow the references of the library's locals to the inventory
		}
	}
}

// reachLibraries adds the libraries that may be used through a computed name, by a script or by apply_runbook. A script
// runbook has no steps, and may use any library.
func (w *sourceWalk) reachLibraries(rb *engine.Runbook) {
	if len(rb.Steps) == 0 {
		w.reachLibrary("")
	}
	for _, t := range rb.Tasks() {
		if lib := w.doc.libraryOf[t.Range.Filename]; lib != nil {
			w.reachLibrary(lib.Name)
		}
	}
}

// reachLibraryOf adds the library to which a name such as runbook.LIBRARY.NAME belongs.
func (w *sourceWalk) reachLibraryOf(kind, label string) {
	name, _, qualified := strings.Cut(label, ".")
	if qualified && (kind == "runbook" || kind == "module" || kind == "gate") {
		w.reachLibrary(name)
	}
}

// isCoveredByLibrary reports whether a file that was read needs no fingerprint of its own, because it belongs to a library
// that has one, or that the runbook does not use. named says that the runbook has the file's name in its text.
func (w *sourceWalk) isCoveredByLibrary(path string, named bool) bool {
	lib := w.doc.Libraries.Holding(path)
	if lib == nil {
		return false
	}
	hasDigest := w.found["library."+lib.Name] != nil
	isLibraryItself := path == lib.Root // loading a library records its folder as a file that was read
	return hasDigest || isLibraryItself || !named
}

// filesWithLibraries are the site's HCL files, and then those of its libraries.
func (d *Document) filesWithLibraries() []string {
	files := slices.Clone(d.Names)
	for _, lib := range d.Libraries {
		files = append(files, lib.Files...)
	}
	return files
}
