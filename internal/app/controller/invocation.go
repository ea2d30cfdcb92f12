package controller

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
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
// nodes to other controllers. exportMeta removes what must not leave this machine: local paths and secrets.
//
// Through that metadata, a compromised node could make the controller read a local file or start a program. An option from a node
// is therefore trusted only if it is harmless, or if this machine's own record of the run has it too. Other options move to
// Meta.Unconfirmed, and the user must type them again to resume the run.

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
	if isFolder(files[0]) {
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
	out.Arguments = nil                                   // rebuilt below
	out.Vars, out.Extra, out.Withheld = maps.Clone(m.Vars), maps.Clone(m.Extra), slices.Clone(m.Withheld)
	hasSecret := func(text string) bool { return redact(text) != text }
	out.VarFiles = lists.Map(m.VarFiles, relative)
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

// localizeMeta adapts run metadata from a node to the local site in files. local is this machine's earlier record of
// the same run, or nil.
func localizeMeta(m journal.Meta, local *journal.Meta, files []string) journal.Meta {
	filter := nodeOptionFilter{root: siteRoot(files), local: cmp.Or(local, &journal.Meta{})}
	out := m
	out.Files, out.Folder = files, ""
	out.Accept = lists.Filter(m.Accept, func(name string) bool { return checks.Validate(name) == nil })
	out.Vars = filter.filterVars(m.Vars)
	out.VarFiles = filter.filterVarFiles(m.VarFiles)
	if runsScriptFile := m.Command == "run"; runsScriptFile {
		setExtra(&out, extraScript, filter.filterScript(m))
	} else {
		out.Arguments = filter.filterArguments(m.Arguments)
	}
	out.Unconfirmed = filter.unconfirmed
	return out
}

// unsafeValue matches values that could name a script or a file outside the site, or mean something to a shell.
var unsafeValue = lazy.Compile(`\.\.|\.lua|(^|[^\w])[/~]|[\\$;|&<>()\x60[:cntrl:]]`)

// nodeOptionFilter has a method for each kind of option. Each returns what is trusted, and adds the rest to unconfirmed.
type nodeOptionFilter struct {
	root        string        // the folder of the local site
	local       *journal.Meta // this machine's record of the run; empty if there is none
	unconfirmed []string
}

func (f *nodeOptionFilter) requireConfirmation(flag, value string) {
	f.unconfirmed = append(f.unconfirmed, flag+shellescape.StripUnsafe(value))
}

// filterVars also distrusts spaces, because variables reach the commands that read secrets.
func (f *nodeOptionFilter) filterVars(vars map[string]string) map[string]string {
	trusted := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(vars)) {
		value := vars[name]
		localValue, recorded := f.local.Vars[name]
		harmless := !unsafeValue.MatchString(name+"="+value) && !strings.Contains(name+value, " ")
		if harmless || (recorded && localValue == value) {
			trusted[name] = value
		} else {
			f.requireConfirmation(flagVar, name+"="+value)
		}
	}
	return trusted
}

// filterVarFiles finds each file in the site's folder, or else by its name in the local record.
func (f *nodeOptionFilter) filterVarFiles(files []string) (trusted []string) {
	for _, file := range files {
		inSite := filepath.Join(f.root, file)
		localFile, recorded := lists.Find(f.local.VarFiles, func(path string) bool { return filepath.Base(path) == filepath.Base(file) })
		switch {
		case filepath.IsLocal(file) && !isMissingFile(inSite):
			trusted = append(trusted, inSite)
		case recorded:
			trusted = append(trusted, localFile)
		default:
			f.requireConfirmation(flagVarFile, filepath.Base(file))
		}
	}
	return trusted
}

func (f *nodeOptionFilter) filterArguments(arguments []string) []string {
	isUntrusted := func(arg string) bool { return unsafeValue.MatchString(arg) && !slices.Contains(f.local.Arguments, arg) }
	for _, arg := range lists.Filter(arguments, isUntrusted) {
		f.requireConfirmation(flagArg, arg)
	}
	return slices.DeleteFunc(slices.Clone(arguments), isUntrusted)
}

// filterScript returns the script file of `pxrun run`: the one in the local record, or else a file of the site with the
// recorded digest. It returns "" if there is neither, or if the script would get unsafe arguments or access to HTTP.
func (f *nodeOptionFilter) filterScript(m journal.Meta) string {
	script, pathFromNode := f.local.Extra[extraScript], m.Extra[extraScript]
	inSite := filepath.Join(f.root, pathFromNode)
	if script == "" && filepath.IsLocal(pathFromNode) && hasDigest(inSite, m.Extra[extraDigest]) {
		script = inSite
	}
	if script == "" || slices.ContainsFunc(m.Arguments, unsafeValue.MatchString) || m.Extra[extraHTTP] == "true" {
		f.requireConfirmation(flagScript, filepath.Base(pathFromNode))
		return ""
	}
	return script
}

func hasDigest(file, digest string) bool {
	text, err := input.ReadFile(file, lua.MaxSource)
	return err == nil && fmt.Sprintf("%x", sha256.Sum256(text)) == digest
}
