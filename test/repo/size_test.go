package repo

import (
	"go/scanner"
	"go/token"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// budgets are the limits of each top folder in tokens, so that comments and line breaks are free. They count Go and
// shell, without tests. A commit that raises one says why.
var budgets = map[string]int{
	"bench":     15_200,
	"cli":       77_500,
	"engine":    183_000,
	"examples":  1_000,
	"internal":  1_096_000,
	"inventory": 2_500,
	"lab":       617_500,
	"lua":       100_500,
	"main.go":   500,
	"modules":   740_500,
	"runbooks":  136_000,
	"test":      24_500,
	"tools":     13_300,
}

// slack is the percentage by which a folder may be smaller than its budget. Lower the budget of one that has shrunk.
const slack = 3

func tokens(name, text string) (n int) {
	if path.Ext(name) != ".go" {
		return len(strings.Fields(text))
	}
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile(name, -1, len(text)), []byte(text), nil, 0)
	for {
		switch _, t, _ := s.Scan(); t {
		case token.EOF:
			return n
		case token.SEMICOLON:
		default:
			n++
		}
	}
}

func isSource(name string) bool {
	return (path.Ext(name) == ".go" || path.Ext(name) == ".sh") &&
		!strings.HasSuffix(name, "_test.go") && !strings.Contains(name, "/testdata/")
}

func TestEachTopFolderKeepsItsBudget(t *testing.T) {
	sizes := map[string]int{}
	texts(t, func(name, text string) {
		if top, _, _ := strings.Cut(name, "/"); isSource(name) {
			sizes[top] += tokens(name, text)
		}
	})
	assert.Len(t, sizes, len(budgets))
	for top, is := range sizes {
		budget := budgets[top]
		assert.LessOrEqual(t, is, budget, "%s has too many tokens", top)
		assert.LessOrEqual(t, budget, max(is*(100+slack)/100, is+1000), "%s has shrunk to %d tokens", top, is)
	}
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
