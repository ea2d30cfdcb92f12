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

// size is how much source a folder has. Tokens are counted too, since dense lines are not less code.
type size struct{ lines, tokens int }

// budgets are the limits of each top folder: Go and shell, without tests. A commit that raises one says why.
var budgets = map[string]size{
	"bench":     {2_250, 14_500},
	"cli":       {10_200, 67_500},
	"engine":    {15_050, 98_500},
	"examples":  {200, 1_000},
	"internal":  {112_300, 758_500},
	"inventory": {500, 2_500},
	"lab":       {81_600, 579_000},
	"lua":       {8_400, 59_500},
	"main.go":   {50, 500},
	"modules":   {73_500, 550_000},
	"runbooks":  {12_500, 92_000},
	"test":      {50, 500},
	"tools":     {1_450, 9_500},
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
	sizes := map[string]size{}
	texts(t, func(name, text string) {
		if top, _, _ := strings.Cut(name, "/"); isSource(name) {
			sizes[top] = size{sizes[top].lines + strings.Count(text, "\n"), sizes[top].tokens + tokens(name, text)}
		}
	})
	assert.Len(t, sizes, len(budgets))
	for top, is := range sizes {
		budget := budgets[top]
		assert.True(t, is.lines <= budget.lines && is.tokens <= budget.tokens, "%s has %+v, above %+v", top, is, budget)
		assert.LessOrEqual(t, budget.lines, max(is.lines*(100+slack)/100, is.lines+100), "%s has shrunk to %+v", top, is)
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
