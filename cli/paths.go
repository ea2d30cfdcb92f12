package cli

import (
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/runbooks"
)

func exists(p string) bool {
	_, err := os.Stat(p)
	return err == nil
}

// looksLikePath tells a file that is not there from the name of a runbook.
func looksLikePath(arg string) bool {
	return strings.ContainsAny(arg, `/\`) || input.HasSuffix(arg, ".hcl") || strings.HasPrefix(arg, ".") || strings.HasPrefix(arg, "~")
}

// startsWithRunbook reports whether the first word names a runbook although a file or folder has that name too. It stays a path wherever that
// makes a valid command: when it holds part of a site, and no runbook has to be named.
func (a *app) startsWithRunbook(words []string) bool {
	if len(words) == 0 || looksLikePath(words[0]) || slices.ContainsFunc(words, func(word string) bool { return !exists(word) }) {
		return false
	}
	declared, _ := runbooks.Peek(siteOptions{paths: words[1:]}.files(a))
	if !slices.Contains(declared, words[0]) && !runbooks.IsBuiltIn(words[0]) {
		return false
	}
	_, isSite := runbooks.Peek(words[:1])
	all, _ := runbooks.Peek(siteOptions{paths: words}.files(a))
	return !isSite || len(all) != 1 && len(words)+len(a.global.inventory) > 1
}
