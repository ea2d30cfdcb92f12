package controller

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/runbooks"
)

// These functions decide which values of a command line are kept out of output and journals. A word is an argument of
// `pxrun run FILE.lua`, such as "pve1" or "password=x". For a secret word, the journal keeps only an entry in
// Meta.Withheld, so that a resume can ask for the value again.

// publicNames lists the names and addresses that are never masked, even if a secret contains them. Output would be
// useless without them.
func publicNames(doc *runbooks.Document) []string {
	if doc == nil || doc.Site == nil {
		return nil
	}
	names := doc.RunbookNames()
	for _, h := range doc.Site.Hosts {
		names = append(names, h.Name, h.Address, h.Cluster)
	}
	return names
}

// switchValue matches values as in rotate_password=yes.
var switchValue = lazy.Compile(`^(?i:true|false|yes|no|on|off|0|1)$`)

// secretOfWord is the value of a script's argument that is secret by its name; empty for any other. Scripts do not declare their arguments.
func secretOfWord(word string) secret.String {
	name, value, _ := strings.Cut(word, "=")
	if namedWord.MatchString(word) && secret.ByName(name, value) && !switchValue.MatchString(value) {
		return secret.New(value)
	}
	return secret.String{}
}

// recordedWords splits the words of a script into those for the record, and entries of journal.Meta's Withheld.
func recordedWords(words []string, redact func(string) string) (public, withheld []string) {
	for _, word := range words {
		switch {
		case secretOfWord(word).Empty() && redact(word) == word:
			public = append(public, word)
		case namedWord.MatchString(word):
			withheld = append(withheld, flagArg+assignedName(word))
		default:
			withheld = append(withheld, secretScriptArgsEntry)
		}
	}
	return public, withheld
}

// onlyWithheld reports whether all arguments replace values that are not on record.
func onlyWithheld(arguments, withheld []string) bool {
	return !slices.ContainsFunc(arguments, func(arg string) bool { return !slices.Contains(withheld, flagArg+assignedName(arg)) })
}

// environmentArguments are the values of PXRUN_ARG_NAME, as NAME=VALUE.
func (c *Controller) environmentArguments() []string {
	var all []string
	for _, v := range c.Environ {
		if arg, ok := strings.CutPrefix(v, runbooks.ArgumentPrefix); ok {
			all = append(all, arg)
		}
	}
	return all
}
