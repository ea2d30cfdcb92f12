// Package library finds, fetches and verifies the folders that sites share (ADR 131), and says which files and names
// belong to each. It knows no HCL.
//
// Such a folder is a library of runbooks and modules. Its code may use only its own files and what the site passes to
// it as arguments. This file has the checks for that rule.
package library

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
)

// Library is a folder whose contents have been read. For Qualify and CheckPath, nil stands for the site.
type Library struct {
	Name string
	// Root is absolute.
	Root string
	// Digest identifies the contents, wherever they lie.
	Digest []byte
	// Files are its HCL files, and Tasks the unqualified names of its runbooks and modules. The loader sets both.
	Files []string
	Tasks map[string]bool

	excluded []string // absolute paths below Root that are not part of the library
	granted  sync.Map // its keys are the paths given to Grant
}

// Qualify turns "backup" into "ops.backup" if l is the library "ops" and defines a runbook or module "backup". The site uses
// that qualified name. Other names, such as those of built-in modules, stay unchanged.
func (l *Library) Qualify(name string) string {
	if l != nil && l.Tasks[name] {
		return l.Name + "." + name
	}
	return name
}

// Grant lets the library use a path that the site has passed as an argument.
func (l *Library) Grant(path string) { l.granted.Store(filepath.Clean(path), true) }

// CheckPath refuses a local path that leaves the library.
func (l *Library) CheckPath(path string) error {
	if l == nil {
		return nil
	}
	_, granted := l.granted.Load(filepath.Clean(path))
	climbs := filepath.IsAbs(path) && strings.Contains(path, "/../") // after a link, .. is not the folder that it seems to be
	if granted || (l.contains(safefile.Absolute(path)) && !climbs) {
		return nil
	}
	return fmt.Errorf("%q is outside the library %q. A library uses only its own files, and absolute paths that the site passes as arguments",
		path, l.Name)
}

func (l *Library) contains(path string) bool {
	return inside(l.Root, path) && !l.Excludes(path)
}

// Excludes reports whether a path lies in the library's folder without being part of the library.
func (l *Library) Excludes(path string) bool {
	path = safefile.Absolute(path)
	return slices.ContainsFunc(l.excluded, func(folder string) bool { return inside(folder, path) })
}

// Set is the libraries of a site.
type Set []*Library

// Holding returns the innermost library that a file belongs to, or nil.
func (s Set) Holding(path string) (found *Library) {
	if len(s) == 0 || !isLocalFile(path) {
		return nil
	}
	path = safefile.Absolute(path)
	for _, l := range s {
		if l.contains(path) && (found == nil || len(l.Root) > len(found.Root)) {
			found = l
		}
	}
	return found
}

// Scripted is implemented by the arguments of modules that run a Lua file.
type Scripted interface {
	// LocateScript notes which library the script belongs to.
	LocateScript(Set)
}

// Bind completes the decoded arguments of a task. user is the library that contains the task, or nil for the site.
// Bind returns an error for each path that the task may not use.
func (s Set) Bind(user *Library, body *schema.Body, args any) (wrong []*schema.Error) {
	if scripted, ok := args.(Scripted); ok {
		scripted.LocateScript(s)
	}
	if user == nil {
		return nil
	}
	schema.Walk(body, args, func(at cty.Path, path schema.Path) {
		if !isLocalFile(string(path)) {
			return
		}
		if err := user.CheckPath(string(path)); err != nil {
			wrong = append(wrong, &schema.Error{Path: slices.Clone(at), Summary: "Path leaves the library", Detail: err.Error() + "."})
		}
	})
	return wrong
}

// Compiler reads the Lua files of one library.
type Compiler interface {
	Module(ctx context.Context, file module.Script) (module.Module, diag.List)
	Runbook(file module.Script) (*lua.Script, diag.List)
}

func isLocalFile(path string) bool { return path != "" && !strings.HasPrefix(path, schema.BuiltIn) }

func inside(folder, path string) bool {
	return path == folder || strings.HasPrefix(path, folder+string(filepath.Separator))
}

// NoVariable is lua.Environment.Variable for the script of a library.
func NoVariable(name string) (lua.Value, error) {
	return nil, fmt.Errorf("a library cannot read the site's variable %q: pass it as an argument", name)
}

// NoSecret is lua.Environment.Secret for a library's runbook.
func NoSecret(_ context.Context, name string) (secret.String, error) {
	return secret.String{}, fmt.Errorf("a library cannot read the site's secret %q: pass it as a sensitive argument", name)
}
