package lua

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/diag"
)

// providedTo has hints for the globals that only some kinds of script get.
var providedTo = map[string]string{
	"checking": " It is defined only in runbooks.",
	"self":     " It is defined only in gates, hooks, lua tasks, and functions declared with a colon.",
	"guests":   " It is defined only in gates; use cluster():guests().",
	"args":     " It is defined only in runbooks, gates, hooks and lua tasks. A module's functions get it as a parameter.",
	"arg":      " Use args for the script's arguments, and three dots (...) for a function's arguments.",
}

// UnsetGlobals warns of globals that are read but never assigned, in the script and the files that it requires. The globals
// of api and those named in given count as assigned. Nothing is executed.
func (s *Script) UnsetGlobals(api *API, given ...string) diag.List {
	// A session that runs nothing supplies the names of the built-in globals.
	empty := newSession(context.Background(), s, Call{API: api, Limits: DefaultLimits()})
	defer empty.meter.cancel(context.Canceled)
	// A built-in global whose name the script uses for its own variable starts as nil (see commonNames).
	known := slices.DeleteFunc(empty.globalNames(), func(name string) bool { return slices.Contains(s.assigns, name) })
	known = append(known, given...)
	files, incomplete := s.withRequired()
	var literals []string // strings in the source, which may name a global through _G[name]
	for _, f := range files {
		known, literals = append(known, f.globals.defined...), append(literals, f.globals.literals...)
		incomplete = incomplete || f.globals.dynamic // the file computes names
	}
	slices.Sort(known)
	known = slices.Compact(known)
	var warnings diag.List
	for _, f := range files {
		for _, read := range f.globals.firstReads {
			if _, set := slices.BinarySearch(known, read.name); set {
				continue
			}
			similar := diag.DidYouMean(read.name, slices.Concat(known, f.globals.locals))
			// Where names are computed, any global may be set. Only what looks like a misspelling is reported then.
			if incomplete && (similar == "" || slices.Contains(literals, read.name)) {
				continue
			}
			hint := f.unsetGlobalHint(read.name, similar)
			warnings = append(warnings, diag.Warning("Undefined global",
				fmt.Sprintf("The global %q is never assigned, so it is nil.%s", read.name, hint), f.wordAt(read.line, read.name))...)
			if len(warnings) == maxUnsetGlobals {
				return warnings
			}
		}
	}
	return warnings
}

// unsetGlobalHint returns the most specific advice for an undefined global. similar suggests another spelling, or is "".
func (s *Script) unsetGlobalHint(name, similar string) string {
	if slices.Contains(s.globals.locals, name) {
		similar = " The local variable with this name is not visible here: declare it earlier, or outside its block."
	}
	if similar == "" && slices.Contains(s.globals.updated, name) {
		similar = fmt.Sprintf(" The variable is read before it is assigned: declare it first, with local %s = ….", name)
	}
	libraryReplacement := elsewhere[name] // for standard Lua libraries that scripts do not have
	return cmp.Or(libraryReplacement, providedTo[name], similar, fmt.Sprintf(" If that is intended, write _G.%s.", name))
}

// maxUnsetGlobals is how many globals are reported for one script.
const maxUnsetGlobals = 50

// withRequired lists the script and the files that it requires by a literal name. Incomplete says that one could not be read.
func (s *Script) withRequired() (files []*Script, incomplete bool) {
	files = []*Script{s}
	seen := map[string]bool{}
	for i := 0; i < len(files); i++ {
		for _, name := range slices.Sorted(maps.Keys(files[i].globals.required)) {
			if name = strings.ReplaceAll(name, "/", "."); seen[name] {
				continue
			}
			seen[name] = true
			if required := s.runtime.required(name); required != nil {
				files = append(files, required)
			} else {
				incomplete = true
			}
		}
	}
	return files, incomplete
}

// required compiles a module; nil if that fails, which require reports when it is called.
func (r *Runtime) required(name string) *Script {
	if r.modules == nil {
		return nil
	}
	path, src, err := r.modules.Source(name)
	if err != nil {
		return nil
	}
	script, _ := r.Compile(path, src)
	return script
}

// wordAt is the place of a variable in a line, or else the whole line.
func (s *Script) wordAt(line int, name string) diag.Range {
	at := diag.Line(s.Name, s.text, line)
	written := s.text[at.Start.Byte:at.End.Byte]
	// The pattern skips t.name, t:name and "name", but accepts the concatenation x..name.
	if m := regexp.MustCompile(`(?:^|\.\.|[^\w.:"'])(` + regexp.QuoteMeta(name) + `)\b`).FindSubmatchIndex(written); m != nil {
		at.Start.Column, at.Start.Byte = at.Start.Column+utf8.RuneCount(written[:m[2]]), at.Start.Byte+m[2]
		at.End.Column, at.End.Byte = at.Start.Column+len(name), at.Start.Byte+len(name)
	}
	return at
}
