package main

import (
	"bytes"
	"context"
	"encoding/json"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// listed is a package as `go list` describes it.
type listed struct {
	ImportPath, Name, Dir, Export string
	GoFiles                       []string
	DepOnly                       bool
}

// list returns the packages of the module in dir, and all that they import.
func list(ctx context.Context, dir string, export bool) ([]listed, error) {
	out, err := output(ctx, dir, "go", "list", "-deps", "-export="+strconv.FormatBool(export),
		"-json=ImportPath,Name,Dir,Export,GoFiles,DepOnly", "./...")
	if err != nil {
		return nil, err
	}
	var all []listed
	for decoder := json.NewDecoder(strings.NewReader(out)); decoder.More(); {
		var p listed
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// stripTree leaves only the declarations of the importable packages in dir. They compile much faster than the code.
func stripTree(ctx context.Context, dir string) error {
	packages, err := list(ctx, dir, false)
	if err != nil {
		return err
	}
	names := map[string]string{}
	for _, p := range packages {
		names[p.ImportPath] = p.Name // listed before whatever imports it
		if p.DepOnly {
			continue
		}
		for _, file := range p.GoFiles {
			if err := stripFile(filepath.Join(p.Dir, file), names); err != nil {
				return err
			}
		}
	}
	return nil
}

// stripFile replaces the function bodies in a file. names are those of packages, by import path.
func stripFile(path string, names map[string]string) error {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	endless := []ast.Stmt{&ast.ForStmt{Body: &ast.BlockStmt{}}} // needs no return statement
	used := map[string]bool{".": true}
	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.BlockStmt:
			n.List = endless
			return false
		case *ast.SelectorExpr:
			if name, ok := n.X.(*ast.Ident); ok {
				used[name.Name] = true
			}
		}
		return true
	})
	for _, spec := range file.Imports {
		name := names[strings.Trim(spec.Path.Value, "\"`")]
		if spec.Name != nil {
			name = spec.Name.Name
		}
		if !used[name] {
			spec.Name = ast.NewIdent("_")
		}
	}
	var text bytes.Buffer
	if err := format.Node(&text, positions, file); err != nil {
		return err
	}
	return os.WriteFile(path, text.Bytes(), 0o600)
}
