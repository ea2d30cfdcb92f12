package controller

import (
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/internal/app/journal"
)

// A run's journal.Meta stores its command line, so that a resume can repeat it. The metadata also travels through the
// nodes to other controllers. exportMeta removes what must not leave this machine: local paths and secrets.

// Prefixes of the entries in journal.Meta.Withheld (sensitive options, which are not recorded) and Unconfirmed
// (options from a node's record, which the user must repeat).
const (
	flagVar     = "--var "
	flagArg     = "--arg "
	flagVarFile = "--var-file "
	flagScript  = "--script "
	// secretScriptArgsEntry is the whole entry if an argument of `pxrun run SCRIPT` holds a secret. Such arguments have no names,
	// so the user cannot supply them again.
	secretScriptArgsEntry = "words"
)

// setExtra sets an entry of m.Extra. It replaces the map, which other copies of the metadata share.
func setExtra(m *journal.Meta, key, value string) {
	extra := map[string]string{}
	maps.Copy(extra, m.Extra)
	extra[key] = value
	m.Extra = extra
}

// siteRoot is the folder that paths in a record on the nodes are relative to.
func siteRoot(files []string) string {
	if len(files) == 0 {
		return ""
	}
	if info, err := os.Stat(files[0]); err == nil && info.IsDir() {
		return files[0]
	}
	return filepath.Dir(files[0])
}

// exportMeta prepares a run's metadata for storage on nodes. It removes local paths and values that contain a secret.
func exportMeta(m journal.Meta, redact func(string) string) journal.Meta {
	root := siteRoot(m.Files)
	relative := func(path string) string {
		if rel, err := filepath.Rel(root, path); err == nil && filepath.IsLocal(rel) {
			return rel
		}
		return filepath.Join("..", filepath.Base(path)) // outside the site: reveal only the file's name
	}
	out := m
	out.Files, out.Folder, out.Unconfirmed = nil, "", nil // they have a meaning only on this machine
	out.VarFiles, out.Arguments = nil, nil                // rebuilt below
	out.Vars, out.Extra, out.Withheld = maps.Clone(m.Vars), maps.Clone(m.Extra), slices.Clone(m.Withheld)
	hasSecret := func(text string) bool { return redact(text) != text }
	for _, file := range m.VarFiles {
		out.VarFiles = append(out.VarFiles, relative(file))
	}
	if script := m.Extra[extraScript]; script != "" {
		out.Extra[extraScript] = relative(script)
	}
	for name, value := range m.Vars {
		if hasSecret(value) {
			delete(out.Vars, name)
			out.Withheld = append(out.Withheld, flagVar+name)
		}
	}
	for _, arg := range m.Arguments {
		switch {
		case !hasSecret(arg):
			out.Arguments = append(out.Arguments, arg)
		case m.Command == "run":
			out.Withheld = append(out.Withheld, secretScriptArgsEntry)
		default:
			out.Withheld = append(out.Withheld, withheldEntry(arg))
		}
	}
	return out
}
