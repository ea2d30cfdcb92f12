package controller

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/budget"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// A library is a folder or git repository with runbooks and scripts that several sites share. The functions here
// resolve the names that a library's script uses, and keep a library's folder from being mistaken for a site.

// libraryOf is the library that a script belongs to, or nil.
func (s *session) libraryOf(script *runbooks.Script) *library.Library {
	if script.Code == nil {
		return nil
	}
	return s.doc.Libraries.Holding(script.Code.Name) // the library whose folder contains that file
}

// resolveCall resolves the name that a script passes to task(). It returns the qualified name, and the modules and
// runbooks that the script may call.
func (s *session) resolveCall(script *runbooks.Script, written string) (name string, modules module.Registry, books []string) {
	lib := s.libraryOf(script)
	name = written
	if lib != nil {
		name = lib.Qualify(written)                                   // "backup" becomes "base.backup" if the library base declares it
		if declaredByLibrary := name != written; !declaredByLibrary { // a library must not depend on the site that uses it
			builtInModules, builtInRunbooks := s.c.Modules, stock.Names()
			return name, builtInModules, builtInRunbooks
		}
	}
	// The site's, the built-in and the libraries' runbooks and modules are all available.
	books = append(s.doc.RunbookNames(), stock.Names()...)
	for _, info := range s.doc.LibraryRunbooks {
		books = append(books, info.Name)
	}
	return name, s.doc.Modules, books
}

// withoutLibraries leaves out the folders that another of them names as a library.
func withoutLibraries(folders []string) []string {
	var libraries []os.FileInfo
	for _, folder := range folders {
		sources, _ := runbooks.LibrarySources(context.Background(), filesThatMentionLibraries(folder), "") // loading reports the problems
		for _, source := range sources {
			if info, err := os.Stat(source.Dir()); err == nil && source.Dir() != folder {
				libraries = append(libraries, info)
			}
		}
	}
	return slices.DeleteFunc(folders, func(folder string) bool {
		info, err := os.Stat(folder)
		return err == nil && slices.ContainsFunc(libraries, func(lib os.FileInfo) bool { return os.SameFile(lib, info) })
	})
}

// filesThatMentionLibraries lists the site files that contain the word "library". This filter saves the server from
// parsing all sites whenever it scans for new ones.
func filesThatMentionLibraries(folder string) (files []string) {
	entries, _ := os.ReadDir(folder)
	for _, e := range entries {
		path := filepath.Join(folder, e.Name())
		if info, err := os.Stat(path); err != nil || !runbooks.IsSource(e) || !info.Mode().IsRegular() {
			continue
		}
		if text, _ := input.ReadFile(path, budget.MaxFileSize); bytes.Contains(input.Normalize(text), []byte("library")) {
			files = append(files, path)
		}
	}
	return files
}
