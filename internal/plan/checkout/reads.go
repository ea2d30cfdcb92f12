// Package checkout tells whether two folders, perhaps on two machines, hold the same site (ADR 122). Reads collects
// what a load and a plan take in, and a Manifest is its stored form. The package knows no HCL and no plan.
package checkout

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/schema"
)

// Kind says how a value is compared.
type Kind int

const (
	// Public values get a full fingerprint.
	Public Kind = iota
	// Private values get a fingerprint that is slow to compute, and too short to identify the value.
	Private
	// Secret values are Private, and are compared only if both checkouts have read them. Loading a site fails anyway if a
	// required secret is missing.
	Secret
	// loadedFile was read by the load.
	loadedFile
	// namedFile is a file that a task's arguments name. Such files are discovered at varying times, so they are compared only
	// if both checkouts know them.
	namedFile
)

func (k Kind) isFile() bool   { return k == loadedFile || k == namedFile }
func (k Kind) optional() bool { return k == Secret || k == namedFile }

type input struct {
	kind    Kind
	content string
	late    bool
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
		name = absolute(name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.inputs[name]
	nested := r.loaded && strings.HasPrefix(name, "--arg ")
	if known || nested {
		return false
	}
	r.inputs[name] = input{kind, content(), r.loaded}
	return true
}

// Loaded marks the end of loading the site. Later runbook arguments are ignored: they come from a script that calls
// other runbooks.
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

// Named reads and records a file that the site refers to. A missing file is recorded as unreadable.
func (r *Reads) Named(path string) bool {
	return r.add(path, namedFile, func() string { return contentOf(path) })
}

// Arguments notes the files that the arguments of a task name, and what its script can require. A field with the tag
// local:"written" names a file that the task writes.
func (r *Reads) Arguments(args any) {
	if r == nil {
		return
	}
	v := reflect.Indirect(reflect.ValueOf(args))
	if v.Kind() != reflect.Struct {
		return
	}
	fresh := false
	for _, f := range reflect.VisibleFields(v.Type()) {
		if f.Type != reflect.TypeFor[schema.Path]() || f.Tag.Get("local") == "written" {
			continue
		}
		if path := v.FieldByIndex(f.Index).String(); path != "" && !strings.HasPrefix(path, schema.BuiltIn) {
			fresh = r.Named(path) || fresh
		}
	}
	if scripts, ok := args.(scripted); ok && fresh {
		_ = scripts.CheckScripts(r.File) // the task reports a broken script
	}
}

type scripted interface {
	CheckScripts(uses func(path string, text []byte)) *schema.Error
}

const (
	// maxKeptSize is the size of the largest file that a site can read as text. For a larger file, only the digest is
	// kept.
	maxKeptSize = 4 << 20
	// maxHashedSize avoids reading disk images twice. For a larger file only the size is kept, because the change that
	// uploads the file has its checksum.
	maxHashedSize = 256 << 20
	unreadable    = "\x00unreadable"
)

func contentOf(path string) string {
	info, err := os.Stat(path)
	if err == nil && info.IsDir() {
		return digestOfTree(path)
	}
	if err != nil || !info.Mode().IsRegular() {
		return unreadable
	}
	if info.Size() > maxHashedSize {
		return "\x00size " + strconv.FormatInt(info.Size(), 10)
	}
	f, err := os.Open(filepath.Clean(path))
	if err != nil {
		return unreadable
	}
	defer f.Close() //nolint:errcheck // only read
	sum := sha256.New()
	head, err := io.ReadAll(io.TeeReader(io.LimitReader(f, maxKeptSize), sum))
	if err != nil {
		return unreadable
	}
	switch rest, err := io.Copy(sum, f); {
	case err != nil:
		return unreadable
	case rest > 0:
		return string(sum.Sum(nil))
	}
	return string(head)
}

// digestOfTree covers the names, contents and links below a directory.
func digestOfTree(dir string) string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return unreadable
	}
	sum := sha256.New()
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		content, err := os.Readlink(path)
		if err != nil {
			content = contentOf(path)
		}
		fmt.Fprintf(sum, "%q %s %d\n%s", entry.Name(), entry.Type(), len(content), content)
	}
	return string(sum.Sum(nil))
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// relative is a path as seen from a folder. Both are absolute.
func relative(folder, path string) string {
	if rel, err := filepath.Rel(folder, path); err == nil {
		return rel
	}
	return path
}

func inside(folder, path string) bool {
	return folder != "" && filepath.IsLocal(relative(folder, path))
}
