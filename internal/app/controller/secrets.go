package controller

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/runbooks"
)

// In `pxrun run setup.lua pve1 password=x`, the script gets the two words "pve1" and "password=x". The journal records the
// words for a resume, but it must not contain the password. So it stores "pve1", and notes "--arg password" as withheld. The
// user supplies that value again when resuming the run.

// recordedWords returns the words that the journal may store, and a note for each word that is withheld.
func recordedWords(words []string, redact func(string) string) (public, withheld []string) {
	for _, word := range words {
		isPublic := secretOfWord(word).Empty() && redact(word) == word
		switch {
		case isPublic:
			public = append(public, word)
		case namedWord.MatchString(word): // The word has the form NAME=VALUE.
			withheld = append(withheld, withheldEntry(word))
		default: // A secret without a name cannot be supplied again.
			withheld = append(withheld, secretScriptArgsEntry)
		}
	}
	return public, withheld
}

// withheldEntry turns "password=x" into "--arg password".
func withheldEntry(assignment string) string { return flagArg + assignedName(assignment) }

// secretOfWord returns the value in NAME=VALUE if the name suggests a secret, and an empty secret otherwise. It has to guess,
// because scripts do not declare their arguments.
func secretOfWord(word string) secret.String {
	name, value, _ := strings.Cut(word, "=")
	if namedWord.MatchString(word) && secret.ByName(name, value) && !switchValue.MatchString(value) {
		return secret.New(value)
	}
	return secret.String{}
}

// switchValue matches values that are not secret despite their name, as in rotate_password=yes.
var switchValue = lazy.Compile(`^(?i:true|false|yes|no|on|off|0|1)$`)

// onlyWithheld reports whether each NAME=VALUE argument of a resume supplies a value that was withheld.
func onlyWithheld(arguments, withheld []string) bool {
	for _, argument := range arguments {
		if !slices.Contains(withheld, withheldEntry(argument)) {
			return false
		}
	}
	return true
}

// environmentArguments returns NAME=VALUE for each argument that is given as the environment variable PXRUN_ARG_NAME.
func (c *Controller) environmentArguments() []string {
	var all []string
	for _, v := range c.Environ {
		if arg, ok := strings.CutPrefix(v, runbooks.ArgumentPrefix); ok {
			all = append(all, arg)
		}
	}
	return all
}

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
