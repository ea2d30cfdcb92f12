package scripts

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/zclconf/go-cty/cty"
)

// nameOf is a script's name in readings: its file's, or that of a built-in one.
func nameOf(script schema.Path) string { return filepath.Base(string(script)) }

func isBuiltIn(script schema.Path) bool { return strings.HasPrefix(string(script), schema.BuiltIn) }

// lookAt says how to read a script.
func lookAt(script schema.Path) string {
	if name, builtIn := strings.CutPrefix(string(script), schema.BuiltIn); builtIn {
		return "pxrun lua show " + name
	}
	return "read " + string(script)
}

// compile finds and compiles a script.
func (o origin) compile(script schema.Path) (*lua.Script, error) {
	path, src, err := source(script)
	if err != nil {
		return nil, fmt.Errorf("script: %w", err)
	}
	compiled, problems := lua.New(requirable{lua.Folder(o.folderOf(script))}).Compile(path, src)
	if problems.HasErrors() {
		return nil, fmt.Errorf("script: %w", problems)
	}
	return compiled, nil
}

// folderOf is the folder of what a script requires: lua/ beside the script's folder, or else beside the script. A script
// beside the site's files prefers the site's own folder. The result does not depend on whether the path is relative.
func folderOf(script schema.Path) string {
	dir := filepath.Dir(string(script))
	own, above := filepath.Join(dir, "lua"), filepath.Join(dir, "..", "lua")
	siteFiles, _ := fs.Glob(os.DirFS(dir), "*.hcl") // the pattern is valid
	if isFolder(above) && (len(siteFiles) == 0 || !isFolder(own)) {
		return above
	}
	return own
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// source reads a script of the site, or a built-in one, and returns its path for errors.
func source(script schema.Path) (path string, src []byte, err error) {
	name, builtIn := strings.CutPrefix(string(script), schema.BuiltIn)
	if !builtIn {
		src, err = read(string(script))
		return string(script), src, err
	}
	s, err := builtInScript(name)
	return builtInPath(name), s.Source, err
}

// read reads a file that a site names. A pipe would keep whoever opens it waiting, and a disk image take all memory.
func read(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("there is no file %s; paths are relative to the folder of the HCL file", path)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a file", path)
	case info.Size() > lua.MaxSource:
		return nil, fmt.Errorf("%s has %d bytes, but the limit for a script is %d", path, info.Size(), lua.MaxSource)
	}
	return os.ReadFile(path)
}

// builtInPath is how errors name a file that is none on this machine.
func builtInPath(name string) string { return "built-in/" + name + ".lua" }

func builtInScript(name string) (stock.Script, error) {
	all := stock.Scripts()
	if i := slices.IndexFunc(all, func(s stock.Script) bool { return s.Name == name }); i >= 0 {
		return all[i], nil
	}
	names := make([]string, len(all))
	for i, s := range all {
		names[i] = s.Name
	}
	return stock.Script{}, fmt.Errorf("%q is not a built-in script.%s See: pxrun lua list", name, diag.DidYouMean(name, names))
}

// checkOwn reads a script of the site, and tells of it and of what it can require. Built-in ones are right.
func (o origin) checkOwn(script schema.Path, uses func(path string, text []byte)) *schema.Error {
	if isBuiltIn(script) {
		return nil
	}
	at := cty.GetAttrPath("script")
	path, src, err := source(script)
	if err != nil {
		return &schema.Error{Path: at, Summary: "Unreadable script", Detail: err.Error() + "."}
	}
	if _, problems := lua.New(nil).Compile(path, src); problems.HasErrors() {
		return &schema.Error{Path: at, Summary: "Invalid script", Detail: problems.Error() + "."}
	}
	uses(path, src)
	readLibraries(o.folderOf(script), uses)
	return nil
}

// unsetGlobals warns of the globals that a script of the site reads and nothing sets. What cannot be compiled, checkOwn reports.
func (o origin) unsetGlobals(script schema.Path, given ...string) []*schema.Error {
	if script == "" || isBuiltIn(script) {
		return nil
	}
	compiled, err := o.compile(script)
	if err != nil {
		return nil
	}
	var all []*schema.Error
	for _, d := range compiled.UnsetGlobals(lua.Declare(lua.Environment{}), given...) {
		detail := fmt.Sprintf("%s:%d: %s", d.Subject.Filename, d.Subject.Start.Line, d.Detail)
		all = append(all, &schema.Error{Path: cty.GetAttrPath("script"), Summary: d.Summary, Detail: detail})
	}
	return all
}

// checkBuiltIn checks the name of a built-in script and the names of its arguments; other scripts are their author's affair.
func checkBuiltIn(path schema.Path, args map[string]string) error {
	name, builtIn := strings.CutPrefix(string(path), schema.BuiltIn)
	if !builtIn {
		return nil
	}
	s, err := builtInScript(name)
	if err != nil {
		return schema.At("script", err)
	}
	known := make([]string, len(s.Args))
	for i, arg := range s.Args {
		known[i] = arg.Name
	}
	var wrong []error
	for _, arg := range slices.Sorted(maps.Keys(args)) {
		if !slices.Contains(known, arg) {
			wrong = append(wrong, schema.At("args", fmt.Errorf("%s takes no argument %q.%s Supported arguments: %s",
				name, arg, diag.DidYouMean(arg, known), strings.Join(known, ", "))))
		}
	}
	return errors.Join(wrong...)
}

// Modules are what a script can require: the files in lua/ beside its folder, or else beside the script, and, under names that begin
// with "pxrun.", what pxrun brings along.
func Modules(script string) lua.Modules {
	return requirable{lua.Folder(folderOf(schema.Path(script)))}
}

type requirable struct{ site lua.Modules }

// Source returns a module for require.
func (r requirable) Source(name string) (string, []byte, error) {
	if !strings.HasPrefix(name, stock.ModulePrefix) {
		return r.site.Source(name)
	}
	for _, m := range stock.Modules() {
		if m.Name == name {
			return builtInPath(name), m.Source, nil
		}
	}
	return "", nil, fmt.Errorf("there is no built-in module %q: see pxrun lua list", name)
}
