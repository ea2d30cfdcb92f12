package repo

import (
	"go/scanner"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/manual"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// manualPages returns the text of each page that is written for users.
func manualPages(t *testing.T) map[string]string {
	t.Helper()
	forUsers := regexp.MustCompile(`^(README|CHANGELOG|docs/(guides/|reference/|reference/modules/)?[^/]+)\.md$`)
	pages := map[string]string{}
	texts(t, func(name, text string) {
		if forUsers.MatchString(name) && name != "docs/architecture.md" {
			pages[name] = text
		}
	})
	require.Contains(t, pages, "docs/guides/first-night.md")
	return pages
}

func TestTheManualStaysShort(t *testing.T) {
	forUsers, forDevelopers := 0, 0
	texts(t, func(name, text string) {
		switch {
		case !strings.HasPrefix(name, "docs/") || path.Ext(name) != ".md":
		case manual.IsForDevelopers(name):
			forDevelopers += len(strings.Fields(text))
		default:
			forUsers += len(strings.Fields(text))
		}
	})
	assert.Positive(t, min(forUsers, forDevelopers))
	assert.LessOrEqual(t, forUsers, 126_000, "the users' words: docs/internals/style.md says what belongs in the manual")
	assert.LessOrEqual(t, forDevelopers, 26_000, "the developers' words: a reason that concerns one place belongs in a comment there")
}

func TestTheFirstPagesStayShortAndTheREADMELeadsToThem(t *testing.T) {
	pages := manualPages(t)
	firstScreen, _, _ := strings.Cut(pages["README.md"], "\n## ")
	for name, limit := range map[string]int{"docs/guides/first-night.md": 1000, "docs/guides/first-lua.md": 1500} {
		require.Contains(t, pages, name)
		assert.LessOrEqual(t, len(strings.Fields(pages[name])), limit, name)
		assert.Contains(t, firstScreen, "("+name+")")
	}
}

func TestEveryPageIsWithinTwoClicksOfTheREADME(t *testing.T) {
	pages := manualPages(t)
	link := regexp.MustCompile(`\]\(([\w./-]+\.md)`)
	listed := []string{"README.md"}
	for _, index := range []string{"README.md", "docs/README.md", "docs/reference/modules/README.md"} {
		require.True(t, index == "README.md" || strings.Contains(pages["README.md"], "("+index+")"), index)
		for _, match := range link.FindAllStringSubmatch(pages[index], -1) {
			listed = append(listed, path.Join(path.Dir(index), match[1]))
		}
	}
	for name := range pages {
		assert.True(t, slices.Contains(listed, name), "no index lists %s", name)
	}
}

func TestEveryGuideShowsACommandAndItsOutput(t *testing.T) {
	commandAndOutput := regexp.MustCompile("(?s)```sh\n.*```text\n")
	for name, text := range manualPages(t) {
		if path.Dir(name) == "docs/guides" {
			assert.True(t, commandAndOutput.MatchString(text), name)
		}
	}
}

// retiredTerms have a replacement in the glossary.
var retiredTerms = regexp.MustCompile(`(?i) (mend(s|ed)?|(takes?|took|taken)( it| them| an? \w+| the \w+)? back|way back|(is|are) paid|` +
	`(its|node's|host's) turn|counterparts?|upkeep|firings?|second moves?|ledgers?|at work|under way)\b`)

// storedPhrases are parts of saved plans, and of scripts and files on nodes, whose bytes must not change.
var storedPhrases = strings.NewReplacer(
	"# Versions that were taken back", "",
	"# keep the way back", "",
	"$1 is still at work", "",
	"take an upgrade back", "",
	"take back the upgrade", "",
	"its creation was cut off, or is under way", "",
)

func stringLiterals(name, source string) string {
	var literals strings.Builder
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile(name, -1, len(source)), []byte(source), nil, 0)
	for {
		_, kind, text := s.Scan()
		if kind == token.EOF {
			return literals.String()
		}
		if kind == token.STRING && strings.Contains(text, " ") {
			literals.WriteString("\n " + text[1:])
		}
	}
}

func TestMessagesAndTheManualUseNoRetiredTerm(t *testing.T) {
	shown := manualPages(t)
	product := regexp.MustCompile(`^(cli|engine|internal|inventory|lua|modules|runbooks)/`)
	texts(t, func(name, text string) {
		if !product.MatchString(name) || strings.Contains(name, "/testkit/") {
			return
		}
		if isSource(name) && path.Ext(name) == ".go" {
			shown[name] = storedPhrases.Replace(stringLiterals(name, text))
		}
		if strings.Contains(name, "/templates/") {
			shown[name] = text
		}
	})
	for name, text := range shown {
		assert.Empty(t, retiredTerms.FindAllString(text, -1), "%s: use the terms of docs/glossary.md", name)
	}
}
