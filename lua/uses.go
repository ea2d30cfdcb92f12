package lua

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// This file lists the API functions that a script mentions, so that callers can inspect a script without running it:
//
//  1. Each top-level statement of the script and of its required files is scanned as a section (uses_scan.go).
//  2. A section that defines a function in a required file is dropped, unless reachable code mentions that function.
//  3. Names that the files define themselves are dropped.

// Use is a place in a script's text that names something which the script does not define.
type Use struct {
	// Name is a global, "task", a field of one, "http.get", or a method, ":write".
	Name string
	At   diag.Range
	// Called is false where it is only read, or handed to a function such as pcall.
	Called bool
	// Args are those of a call, as far as they are written out: strings, booleans, lists, and tables by their named
	// fields. Any other value is nil.
	Args []Value
	// Missing says that it requires a file which cannot be read or compiled.
	Missing bool
}

// Uses lists the external names that the script uses, including those in the reachable parts of the files that it
// requires. Nothing is executed.
func (s *Script) Uses() []Use {
	files, _ := s.withRequired()
	defined := map[string]bool{}
	var waiting []*section
	for _, f := range files {
		for _, name := range f.globals.defined {
			defined[name] = true
		}
		for _, statement := range f.statements() {
			part := &section{file: f}
			if isRequiredFile := f != s; isRequiredFile {
				part.defines = definedFunction(statement)
			}
			part.scan(statement, defined)
			waiting = append(waiting, part)
		}
	}
	uses := slices.DeleteFunc(reachableUses(waiting), func(u Use) bool {
		root, _, _ := strings.Cut(u.Name, ".")
		return defined[root] || defined[u.Name]
	})
	slices.SortFunc(uses, func(a, b Use) int {
		return cmp.Or(cmp.Compare(a.At.Filename, b.At.Filename), a.At.Start.Byte-b.At.Start.Byte)
	})
	return uses
}

func (s *Script) statements() []ast.Stmt {
	chunk, _ := parse.Parse(bytes.NewReader(parserInput(s.text)), s.Name) // it has been compiled
	return chunk
}

// section is a top-level statement of a file.
type section struct {
	file *Script
	// defines names the function that the statement defines in a required file. It is "" for code that is always reachable.
	defines  string
	mentions []string // all identifiers, field names and method names in the statement
	uses     []Use    // only its globals, their fields, and its method calls
}

// reachableUses collects the uses of the sections. It skips the functions that no reachable section mentions.
func reachableUses(waiting []*section) (uses []Use) {
	mentioned := map[string]bool{}
	// A reached section can make others reachable, so repeat until a pass reaches none.
	for {
		var unreached []*section
		for _, part := range waiting {
			if isLibraryFunction := part.defines != ""; isLibraryFunction && !mentioned[part.defines] {
				unreached = append(unreached, part)
				continue
			}
			for _, name := range part.mentions {
				mentioned[name] = true
			}
			uses = append(uses, part.uses...)
		}
		if len(unreached) == len(waiting) {
			return uses
		}
		waiting = unreached
	}
}
