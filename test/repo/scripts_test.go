package repo

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

func isSource(name string) bool {
	return (path.Ext(name) == ".go" || path.Ext(name) == ".sh") &&
		!strings.HasSuffix(name, "_test.go") && !strings.Contains(name, "/testdata/")
}

func TestLongShellScriptsAreFiles(t *testing.T) {
	raw, shell := regexp.MustCompile("`[^`]*`"), regexp.MustCompile(`(?m)(; (then|do)|^\s*(fi|done|esac))$`)
	texts(t, func(name, text string) {
		if !isSource(name) || path.Ext(name) != ".go" {
			return
		}
		for _, literal := range raw.FindAllString(text, -1) {
			if strings.Count(literal, "\n") >= 20 && shell.MatchString(literal) {
				t.Errorf("%s has a script of 20 lines or more. Embed it from a file, which shellcheck reads:\n%.200s", name, literal)
			}
		}
	})
}
