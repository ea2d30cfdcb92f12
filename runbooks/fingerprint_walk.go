package runbooks

import (
	"bytes"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// This file finds the parts of a site that a run depends on, so that a resume can notice edits to them (see
// fingerprint.go). A part is named KIND.LABEL, as in "runbook.site", "host.pve1" or "var.size". The search is a depth-first
// walk along references: to reach a part means to record its content, and then to reach all that it refers to.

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
	hosts := slices.Compact(slices.Sorted(slices.Values(hostsOfSteps(rb.Steps))))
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
	if kind == "runbook" && !slices.Contains(w.runbooks, label) {
		w.runbooks = append(w.runbooks, label)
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
	var reachedTexts, siteTexts [][]byte
	for _, content := range w.found {
		reachedTexts = append(reachedTexts, content)
	}
	for _, file := range w.doc.Names {
		siteTexts = append(siteTexts, w.doc.Files[file].Bytes)
	}
	for path, sum := range w.doc.reads {
		mentionsFile := func(text []byte) bool { return bytes.Contains(text, []byte(filepath.Base(path))) }
		mentionedByRunbook := slices.ContainsFunc(reachedTexts, mentionsFile)
		if w.isCoveredByLibrary(path, mentionedByRunbook) {
			continue
		}
		// A file that nothing mentions has a computed name, so the runbook may be its reader.
		if mentionedByRunbook || !slices.ContainsFunc(siteTexts, mentionsFile) {
			w.found[relative(w.doc.folder(), w.doc.locate(path))] = sum[:]
			if w.doc.seen.readsVariables(path) { // the file itself may use any variable
				w.reach("var")
			}
		}
	}
}
