package lsp

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/app/lsp/editor"
	"github.com/pxrun/pxrun/internal/app/luafile"
	"github.com/pxrun/pxrun/runbooks"
)

// checkLua publishes the problems of an open Lua file, and clears those of a closed one.
func (s *languageServer) checkLua(ctx context.Context, path string) error {
	text := runbooks.Normalize(s.open[path])
	found := []diagnostic{}
	for _, d := range luafile.Check(path, text) {
		if d.Subject != nil && d.Subject.Filename != path {
			continue // a required file shows its own
		}
		_, problem := problemOf(d, map[string]*hcl.File{path: {Bytes: text}}, path)
		found = append(found, problem)
	}
	return s.notify(ctx, "textDocument/publishDiagnostics", publishParams{uriOf(path), found})
}

// candidates are the completions at an offset of a file.
func (s *languageServer) candidates(path string, text []byte, offset int) []editor.Item {
	if luafile.Is(path) {
		return nil
	}
	if items := editor.ScriptArguments(text, offset); len(items) > 0 {
		return items
	}
	place := editor.At(text, offset)
	return append(editor.Complete(s.language, s.names, place), editor.ScriptFiles(place, func(dir string) []fs.DirEntry {
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(filepath.Dir(path), dir)
		}
		entries, _ := os.ReadDir(dir) // a folder that cannot be read offers nothing
		return entries
	})...)
}
