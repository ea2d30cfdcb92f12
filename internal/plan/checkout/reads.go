// Package checkout tells whether two folders, perhaps on two machines, hold the same site (ADR 122). Reads collects
// what a load and a plan take in, and a Manifest is its stored form. The package knows no HCL and no plan.
//
// A saved plan is only valid for the files, variables and arguments from which it was made. The loader reports each of
// these inputs to the Reads in its context, both when the plan is saved and when it is applied.
package checkout

import (
	"context"
	"path/filepath"
	"reflect"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/schema"
)

// Kind says how an input is compared. The exported kinds are for values, and the others for files.
type Kind int

const (
	// Public values get a full fingerprint.
	Public Kind = iota
	// Private values get a fingerprint that is slow to compute, and too short to identify the value.
	Private
	// Secret values are Private, and are compared only if both checkouts have read them. Loading a site fails anyway if a
	// required secret is missing.
	Secret
	// loadedFile is a file that was passed to File with its text. Both checkouts must read it.
	loadedFile
	// namedFile is a file that a task's arguments name. One checkout may not have evaluated those arguments yet, so the file
	// is compared only if both have read it.
	namedFile
)

func (k Kind) isFile() bool   { return k == loadedFile || k == namedFile }
func (k Kind) optional() bool { return k == Secret || k == namedFile }

type input struct {
	kind       Kind
	content    string
	readInPlan bool // read during planning, after the site was loaded
}

// Reads collects the inputs of a plan. It is safe for concurrent use, and nil collects nothing.
type Reads struct {
	mu     sync.Mutex
	inputs map[string]input // files by their absolute paths
	loaded bool
}

type key struct{}

// Collect returns a context whose loads and plans report to a new Reads.
func Collect(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, &Reads{inputs: map[string]input{}})
}

// Of returns the Reads of a context, or nil.
func Of(ctx context.Context) *Reads {
	r, _ := ctx.Value(key{}).(*Reads)
	return r
}

// add records the content of an input unless its name is already known. It reports whether it has recorded the input.
func (r *Reads) add(name string, kind Kind, content func() string) bool {
	if r == nil {
		return false
	}
	if kind.isFile() {
		name = safefile.Absolute(name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.inputs[name]
	isOfCalledRunbook := r.loaded && strings.HasPrefix(name, "--arg ")
	if known || isOfCalledRunbook {
		return false
	}
	r.inputs[name] = input{kind, content(), r.loaded}
	return true
}

// Loaded marks the end of loading the site. From then on, Value ignores "--arg" names: they come from a script that calls
// another runbook, and not from the user.
func (r *Reads) Loaded() {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.loaded = true
	}
}

// Value notes a value under a name such as "var.size", "$HOME" or "--arg soak".
func (r *Reads) Value(name string, kind Kind, value []byte) {
	r.add(name, kind, func() string { return string(value) })
}

// File notes a file that was read.
func (r *Reads) File(path string, text []byte) {
	r.add(path, loadedFile, func() string { return string(text) })
}

// Named reads and records a file that the site refers to. A missing file is recorded as unreadable. Named reports
// whether the file is new to r.
func (r *Reads) Named(path string) bool {
	return r.add(path, namedFile, func() string { return contentOf(path) })
}

// Arguments notes the files that the arguments of a task name, and the Lua files that its script can require. It omits
// fields with the tag local:"written": the task writes those files, so they are not inputs.
func (r *Reads) Arguments(args any) {
	if r == nil {
		return
	}
	v := reflect.Indirect(reflect.ValueOf(args))
	if v.Kind() != reflect.Struct {
		return
	}
	hasNewFile := false
	for _, f := range reflect.VisibleFields(v.Type()) {
		if f.Type != reflect.TypeFor[schema.Path]() || f.Tag.Get("local") == "written" {
			continue
		}
		if path := v.FieldByIndex(f.Index).String(); path != "" && !strings.HasPrefix(path, schema.BuiltIn) {
			hasNewFile = r.Named(path) || hasNewFile
		}
	}
	if scripts, ok := args.(scripted); ok && hasNewFile {
		_ = scripts.CheckScripts(r.File) // the task reports a broken script
	}
}

type scripted interface {
	CheckScripts(uses func(path string, text []byte)) *schema.Error
}

// PathFrom is a path as seen from a folder, which is the same wherever the site lies. Without such a form, it is the path itself.
func PathFrom(folder, path string) string {
	if rel, err := filepath.Rel(folder, path); err == nil {
		return rel
	}
	return path
}

func folderContains(folder, path string) bool {
	return folder != "" && filepath.IsLocal(PathFrom(folder, path))
}
