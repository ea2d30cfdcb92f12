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

// In Lua, a misspelt variable is not an error: print(cuont) reads a global that nobody has set, and prints nil. This file finds
// such reads without running the script, and suggests "count".

const maxUnsetGlobals = 50 // warnings for one script

// UnsetGlobals warns of globals that are read but never assigned, in the script and the files that it requires. The globals
// of api and those named in given count as assigned.
func (s *Script) UnsetGlobals(api *API, given ...string) (warnings diag.List) {
	idle := newSession(context.Background(), s, Call{API: api, Limits: DefaultLimits()}) // It only lists pxrun's globals.
	defer idle.meter.cancel(context.Canceled)
	// A script that has its own variable "text", for example, does not get pxrun's global of that name.
	isHiddenByScript := func(name string) bool { return slices.Contains(s.assigns, name) }
	assigned := slices.Concat(slices.DeleteFunc(idle.globalNames(), isHiddenByScript), given)

	files, hasUnreadFile := s.withRequired()
	computesNames := false // as in _G[name] = 1
	var stringLiterals []string
	for _, f := range files {
		assigned = append(assigned, f.globals.defined...)
		stringLiterals = append(stringLiterals, f.globals.literals...)
		computesNames = computesNames || f.globals.dynamic
	}
	slices.Sort(assigned)
	assigned = slices.Compact(assigned)
	for _, f := range files {
		for _, read := range f.globals.firstReads {
			if _, isAssigned := slices.BinarySearch(assigned, read.name); isAssigned {
				continue
			}
			suggestion := diag.DidYouMean(read.name, slices.Concat(assigned, f.globals.locals))
			looksMisspelt := suggestion != "" && !slices.Contains(stringLiterals, read.name)
			if mayMissAssignments := hasUnreadFile || computesNames; mayMissAssignments && !looksMisspelt {
				continue
			}
			text := fmt.Sprintf("The global %q is never assigned, so it is nil.%s", read.name, f.unsetGlobalHint(read.name, suggestion))
			warnings = append(warnings, diag.Warning("Undefined global", text, f.wordAt(read.line, read.name))...)
			if len(warnings) == maxUnsetGlobals {
				return warnings
			}
		}
	}
	return warnings
}

// providedTo has hints for the globals that only some kinds of script get.
var providedTo = map[string]string{
	"checking": " It is defined only in runbooks.",
	"self":     " It is defined only in gates, hooks, lua tasks, and functions declared with a colon.",
	"guests":   " It is defined only in gates; use cluster():guests().",
	"args":     " It is defined only in runbooks, gates, hooks and lua tasks. A module's functions get it as a parameter.",
	"arg":      " Use args for the script's arguments, and three dots (...) for a function's arguments.",
}

// unsetGlobalHint returns the most specific advice for an undefined global. otherSpelling may be "".
func (s *Script) unsetGlobalHint(name, otherSpelling string) string {
	likelyMistake := otherSpelling
	if slices.Contains(s.globals.locals, name) {
		likelyMistake = " The local variable with this name is not visible here: declare it earlier, or outside its block."
	} else if otherSpelling == "" && slices.Contains(s.globals.updated, name) {
		likelyMistake = fmt.Sprintf(" The variable is read before it is assigned: declare it first, with local %s = ….", name)
	}
	libraryReplacement := elsewhere[name] // for standard Lua libraries that scripts do not have
	return cmp.Or(libraryReplacement, providedTo[name], likelyMistake, fmt.Sprintf(" If that is intended, write _G.%s.", name))
}

// withRequired lists the script and the files that it requires by a literal name.
func (s *Script) withRequired() (files []*Script, hasUnreadFile bool) {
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
				hasUnreadFile = true
			}
		}
	}
	return files, hasUnreadFile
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
