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

// A resume repeats the command line in the run's metadata. If that metadata comes from a node, a compromised node could
// make the controller read a local file or start a program. An option from a node is therefore trusted only if it is
// harmless, or if this machine's own record of the run has it too. Other options move to Meta.Unconfirmed, and the user
// must type them again to resume the run.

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
