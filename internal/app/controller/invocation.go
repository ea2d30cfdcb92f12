package controller

import (
	"cmp"
	"context"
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
	doubt := func(flag, value string) {
		out.Unconfirmed = append(out.Unconfirmed, flag+shellescape.StripUnsafe(value))
	}
	for _, name := range slices.Sorted(maps.Keys(m.Vars)) {
		value := m.Vars[name] // variables also reach the commands that read secrets, so they must be single words
		if was, ok := known.Vars[name]; ok && was == value || !unsafeValue.MatchString(name+"="+value) && !strings.Contains(name+value, " ") {
			out.Vars[name] = value
		} else {
			doubt(flagVar, name+"="+value)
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
			doubt(flagVarFile, filepath.Base(file))
		}
	}
	doubtful := func(arg string) bool { return unsafeValue.MatchString(arg) && !slices.Contains(known.Arguments, arg) }
	if m.Command != "run" {
		out.Arguments = slices.DeleteFunc(slices.Clone(m.Arguments), doubtful)
		for _, arg := range m.Arguments {
			if doubtful(arg) {
				doubt(flagArg, arg)
			}
		}
		return out
	}
	script := known.Extra[extraScript]
	if rel := m.Extra[extraScript]; script == "" && filepath.IsLocal(rel) && hasDigest(filepath.Join(root, rel), m.Extra[extraDigest]) {
		script = filepath.Join(root, rel)
	}
	if script == "" || slices.ContainsFunc(m.Arguments, unsafeValue.MatchString) || m.Extra[extraHTTP] == "true" {
		script = ""
		doubt(flagScript, filepath.Base(m.Extra[extraScript]))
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

// hasValueFor reports whether the request has a value for an entry of Withheld or Unconfirmed.
func (r Request) hasValueFor(entry string) bool {
	flag, value, _ := strings.Cut(entry, " ")
	sameName := func(given string) bool { return assignedName(given) == assignedName(value) }
	switch flag + " " {
	case flagVar:
		return slices.ContainsFunc(r.Vars, sameName)
	case flagArg:
		return slices.ContainsFunc(r.Arguments, sameName)
	case flagVarFile:
		return len(r.VarFiles) > 0
	case flagScript:
		return r.Script.File != ""
	}
	return false
}

// askForWithheldValues asks for the sensitive values that the record of a run lacks, and refuses if r lacks anything else that only the user can give.
func (c *Controller) askForWithheldValues(ctx context.Context, r Request, m journal.Meta) (Request, error) {
	for _, arg := range slices.Concat(r.SpareArguments, c.environmentArguments()) {
		if slices.ContainsFunc(slices.Concat(m.Withheld, m.Unconfirmed), Request{Arguments: []string{arg}}.hasValueFor) {
			r.Arguments = append([]string{arg}, r.Arguments...)
		}
	}
	if open := slices.DeleteFunc(slices.Clone(m.Unconfirmed), r.hasValueFor); len(open) > 0 {
		return r, unconfirmedOptionsError(m, open)
	}
	for _, entry := range m.Withheld {
		_, name, _ := strings.Cut(entry, " ")
		isVar := strings.HasPrefix(entry, flagVar)
		inEnviron := slices.ContainsFunc(c.Environ, func(v string) bool { return assignedName(v) == "PXRUN_VAR_"+name })
		switch {
		case entry == secretWords:
			return r, Invalid("the script of run %s was given a secret, which is not recorded: start the script again instead of resuming", m.ID)
		case r.hasValueFor(entry), isVar && inEnviron:
			continue
		case isVar && (len(r.VarFiles) > 0 || c.AskSecret == nil): // loading reports a variable without a value
			c.View.Warn(fmt.Sprintf("run %s was given %s, which is sensitive and not recorded: its value now comes from a variable file or its default", m.ID, entry))
			continue
		case c.AskSecret == nil:
			return r, Invalid("run %s was given a sensitive argument, which is not recorded.\nSpecify the argument again: %s=...", m.ID, entry)
		}
		value, err := c.AskSecret(ctx, fmt.Sprintf("Value of %s (sensitive, not recorded): ", entry))
		if err != nil {
			return r, err
		}
		if isVar {
			r.Vars = append(slices.Clone(r.Vars), name+"="+value)
		} else {
			r.Arguments = append(slices.Clone(r.Arguments), name+"="+value)
		}
	}
	return r, nil
}

func unconfirmedOptionsError(m journal.Meta, entries []string) error {
	var text strings.Builder
	for _, entry := range entries {
		flag, value, _ := strings.Cut(entry, " ")
		text.WriteString("\n  " + flag + " " + shellescape.Quote(value))
		if flag+" " == flagScript {
			fmt.Fprintf(&text, "  (script arguments: %q; HTTP allowed: %t)", m.Arguments, m.Extra[extraHTTP] == "true")
		}
	}
	return Invalid(
		"the record of run %s was read from the nodes. For security, pxrun does not automatically reuse the options below, "+
			"because they could read files or run programs on this machine.\n"+
			"Check these options, and add them to the command:%s", m.ID, text.String())
}

// withheld lists the sensitive values of the command line.
func (s *session) withheld() []string {
	var entries []string
	for _, v := range s.req.Vars {
		if sensitive(s.doc, v) {
			entries = append(entries, flagVar+assignedName(v))
		}
	}
	for _, arg := range slices.Concat(s.req.Arguments, s.c.environmentArguments()) {
		if s.sensitiveArgument(arg) {
			entries = append(entries, flagArg+assignedName(arg))
		}
	}
	return entries
}
