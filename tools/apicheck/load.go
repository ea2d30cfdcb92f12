package main

import (
	"context"
	"errors"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// librariesOf imports what the module in dir has compiled of other modules.
func librariesOf(ctx context.Context, dir string) (types.Importer, error) {
	const foreign = `{{if or .Standard (not .Module.Main)}}{{.ImportPath}}{{end}}`
	names, err := output(ctx, dir, "go", "list", "-deps", "-f", foreign, "./...")
	if err != nil {
		return nil, err
	}
	list := []string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	out, err := output(ctx, dir, "go", append(list, strings.Fields(names)...)...)
	files := map[string]string{}
	for line := range strings.SplitSeq(out, "\n") {
		name, file, _ := strings.Cut(line, " ")
		files[name] = file
	}
	open := func(name string) (io.ReadCloser, error) { return os.Open(files[name]) }
	return importer.ForCompiler(token.NewFileSet(), "gc", open), err
}

// source reads the declarations of a module's packages, and compiles nothing.
type source struct {
	dir       string
	module    *apidiff.Module
	libraries types.Importer
	positions *token.FileSet
}

// load reads the packages that other modules can import, and those that these use.
func load(dir, module string, libraries types.Importer) (*apidiff.Module, error) {
	s := &source{dir: dir, module: &apidiff.Module{Path: module}, libraries: libraries, positions: token.NewFileSet()}
	return s.module, fs.WalkDir(os.DirFS(dir), ".", func(folder string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || folder == "." {
			return err
		}
		_, noModule := os.Stat(filepath.Join(dir, folder, "go.mod"))
		hidden := entry.Name()[0] == '.' || slices.Contains([]string{"internal", "testdata"}, entry.Name())
		if hidden || noModule == nil {
			return fs.SkipDir
		}
		_, err = s.Import(path.Join(module, folder))
		if _, empty := errors.AsType[*build.NoGoError](err); empty {
			return nil
		}
		return err
	})
}

// Import implements types.Importer.
func (s *source) Import(name string) (*types.Package, error) {
	folder, own := strings.CutPrefix(name, s.module.Path+"/")
	if !own {
		return s.libraries.Import(name)
	}
	if i := slices.IndexFunc(s.module.Packages, func(p *types.Package) bool { return p.Path() == name }); i >= 0 {
		return s.module.Packages[i], nil
	}
	listed, err := build.ImportDir(filepath.Join(s.dir, folder), 0)
	if err != nil {
		return nil, err
	}
	var files []*ast.File
	for _, name := range listed.GoFiles {
		file, err := parser.ParseFile(s.positions, filepath.Join(listed.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	// A release may use a library that is gone. If its API did, that shows as a change from an invalid type.
	checker := types.Config{Importer: s, IgnoreFuncBodies: true, Error: func(error) {}}
	p, _ := checker.Check(name, s.positions, files, nil)
	s.module.Packages = append(s.module.Packages, p)
	return p, nil
}
