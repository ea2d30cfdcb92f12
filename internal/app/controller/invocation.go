package controller

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/lua"
)

// A run's journal.Meta stores its command line, so that a resume can repeat it. The metadata also travels through the
// nodes to other controllers. exportMeta removes what must not leave this machine, and localizeMeta removes what must
// not be trusted when it comes from a node.

// Prefixes of the entries in journal.Meta.Withheld (sensitive options, which are not recorded) and Unconfirmed
// (options from a node's record, which the user must repeat).
const (
	flagVar     = "--var "
	flagArg     = "--arg "
	flagVarFile = "--var-file "
	flagScript  = "--script "
	// secretWords is withheld if the words of a script hold a secret. They cannot be given again.
	secretWords = "words"
)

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
		return filepath.Join("..", filepath.Base(path))
	}
	out := m
	out.Files, out.Folder, out.VarFiles, out.Arguments, out.Unconfirmed = nil, "", nil, nil, nil
	out.Vars, out.Extra, out.Withheld = maps.Clone(m.Vars), maps.Clone(m.Extra), slices.Clone(m.Withheld)
	for _, file := range m.VarFiles {
		out.VarFiles = append(out.VarFiles, relative(file))
	}
	if script := m.Extra[extraScript]; script != "" {
		out.Extra[extraScript] = relative(script)
	}
	for name, value := range m.Vars {
		if redact(value) != value {
			delete(out.Vars, name)
			out.Withheld = append(out.Withheld, flagVar+name)
		}
	}
	for _, arg := range m.Arguments {
		switch {
		case redact(arg) == arg:
			out.Arguments = append(out.Arguments, arg)
		case m.Command == "run":
			out.Withheld = append(out.Withheld, secretWords)
		default:
			out.Withheld = append(out.Withheld, flagArg+assignedName(arg))
		}
	}
	return out
}

// unsafeValue matches values that could name a script or a file outside the site, or mean something to a shell.
var unsafeValue = lazy.Compile(`\.\.|\.lua|(^|[^\w])[/~]|[\\$;|&<>()\x60[:cntrl:]]`)

// localizeMeta adapts run metadata from a node to the local site in files. The node is not trusted, so options that
// could name a local file or program move to Unconfirmed. They are kept if local, this machine's earlier record of the
// run, has them too.
func localizeMeta(m journal.Meta, local *journal.Meta, files []string) journal.Meta {
	known := cmp.Or(local, &journal.Meta{})
	root, out := siteRoot(files), m
	out.Files, out.Folder, out.VarFiles, out.Vars, out.Unconfirmed = files, "", nil, map[string]string{}, nil
	out.Accept = lists.Filter(m.Accept, func(name string) bool { return checks.Validate(name) == nil })
	requireConfirmation := func(flag, value string) {
		out.Unconfirmed = append(out.Unconfirmed, flag+shellescape.StripUnsafe(value))
	}
	for _, name := range slices.Sorted(maps.Keys(m.Vars)) {
		value := m.Vars[name] // variables also reach the commands that read secrets, so they must be single words
		localValue, recorded := known.Vars[name]
		harmless := !unsafeValue.MatchString(name+"="+value) && !strings.Contains(name+value, " ")
		if harmless || (recorded && localValue == value) {
			out.Vars[name] = value
		} else {
			requireConfirmation(flagVar, name+"="+value)
		}
	}
	for _, file := range m.VarFiles {
		same := slices.IndexFunc(known.VarFiles, func(f string) bool { return filepath.Base(f) == filepath.Base(file) })
		switch {
		case filepath.IsLocal(file) && !isMissingFile(filepath.Join(root, file)):
			out.VarFiles = append(out.VarFiles, filepath.Join(root, file))
		case same >= 0:
			out.VarFiles = append(out.VarFiles, known.VarFiles[same])
		default:
			requireConfirmation(flagVarFile, filepath.Base(file))
		}
	}
	isUntrusted := func(arg string) bool { return unsafeValue.MatchString(arg) && !slices.Contains(known.Arguments, arg) }
	if m.Command != "run" {
		out.Arguments = slices.DeleteFunc(slices.Clone(m.Arguments), isUntrusted)
		for _, arg := range m.Arguments {
			if isUntrusted(arg) {
				requireConfirmation(flagArg, arg)
			}
		}
		return out
	}
	// `pxrun run` executes a script file. Use the locally recorded file, or a file of the site with the same digest.
	script := known.Extra[extraScript]
	if rel := m.Extra[extraScript]; script == "" && filepath.IsLocal(rel) && hasDigest(filepath.Join(root, rel), m.Extra[extraDigest]) {
		script = filepath.Join(root, rel)
	}
	if script == "" || slices.ContainsFunc(m.Arguments, unsafeValue.MatchString) || m.Extra[extraHTTP] == "true" {
		script = ""
		requireConfirmation(flagScript, filepath.Base(m.Extra[extraScript]))
	}
	out.Extra = map[string]string{}
	maps.Copy(out.Extra, m.Extra)
	out.Extra[extraScript] = script
	return out
}

func hasDigest(file, digest string) bool {
	text, err := input.ReadFile(file, lua.MaxSource)
	return err == nil && fmt.Sprintf("%x", sha256.Sum256(text)) == digest
}
