package repo

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The headings of docs/adr count as citations too.
func TestEveryCitedDecisionHasOneAnchor(t *testing.T) {
	anchor := regexp.MustCompile(`<a id="adr-(\d+)"></a>`)
	citation := regexp.MustCompile(`ADR (\d+(?:, \d+)*)`)
	anchors, citedIn := map[string]int{}, map[string][]string{}
	texts(t, func(path, text string) {
		if strings.HasPrefix(path, "docs/adr/") {
			for _, match := range anchor.FindAllStringSubmatch(text, -1) {
				anchors[match[1]]++
			}
		}
		for _, match := range citation.FindAllStringSubmatch(text, -1) {
			for number := range strings.SplitSeq(match[1], ", ") {
				citedIn[number] = append(citedIn[number], path)
			}
		}
	})
	require.NotEmpty(t, citedIn)
	for number, paths := range citedIn {
		assert.Equal(t, 1, anchors[number], "anchors in docs/adr for ADR %s, which is cited in %v", number, paths)
	}
}

func TestTheIndexOfDecisionsHasEachNumberInTheRowOfItsPage(t *testing.T) {
	anchor, number := regexp.MustCompile(`<a id="adr-(\d+)">`), regexp.MustCompile(`\d+`)
	index := readText(t, "docs/adr/README.md")
	texts(t, func(path, text string) {
		page, isDecision := strings.CutPrefix(path, "docs/adr/")
		if !isDecision || page == "README.md" {
			return
		}
		_, rest, isListed := strings.Cut(index, "]("+page+")")
		require.True(t, isListed, page)
		row, _, _ := strings.Cut(rest, "\n")
		var anchors []string
		for _, match := range anchor.FindAllStringSubmatch(text, -1) {
			anchors = append(anchors, match[1])
		}
		assert.ElementsMatch(t, anchors, number.FindAllString(row, -1), page)
	})
}
