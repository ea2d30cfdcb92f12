package lsp

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/app/lsp/editor"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/runbooks"
)

// siteOfLibrary finds a site that uses the folder of a file as a library; nil if there is none. A library has no hosts,
// so it cannot be checked by itself.
func (s *languageServer) siteOfLibrary(ctx context.Context, path string) []string {
	folder := filepath.Dir(path)
	for _, site := range [][]string{s.site.Files, s.libraryUser, {filepath.Join(folder, "tests")}, {filepath.Dir(folder)}} {
		sources, _ := runbooks.LibrarySources(ctx, site, s.controller.Home) // most of these are not sites
		if slices.ContainsFunc(sources, func(source library.Source) bool { return safefile.Absolute(source.Dir()) == folder }) {
			return site
		}
	}
	return nil
}

// namesSeenFrom are the names of a document, with the locals that one of its files can use.
func namesSeenFrom(doc *runbooks.Document, path string) editor.Names {
	names := editor.NamesIn(doc.Files)
	if len(doc.Libraries) == 0 {
		return names
	}
	files := maps.Clone(doc.Files)
	maps.DeleteFunc(files, func(name string, _ *hcl.File) bool {
		return doc.Libraries.Holding(name) != doc.Libraries.Holding(path)
	})
	own := editor.NamesIn(files)
	names.Of["local"] = own.Of["local"]
	maps.DeleteFunc(names.Places, func(name string, _ hcl.Range) bool { return strings.HasPrefix(name, "local.") })
	maps.Copy(names.Places, own.Places)
	return names
}
