// Package changelog reads from the nodes what package updates change, and sums it up by source package.
package changelog

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
)

// entry is one upload in a Debian changelog. Its date and body are raw bytes.
type entry struct{ source, version, urgency, date, body string }

var (
	heading = lazy.Compile(`^(\w[\w+.-]*) \(([\w.+:~-]{1,100})\)(?:\s+[\w+./-]+)+\s*;(.*)`)
	urgency = lazy.Compile(`(?i)\burgency=\s*([a-z]{1,20})`)
	trailer = lazy.Compile(`^ -- .*<.*> +(.*)`)
	cve     = lazy.Compile(`(?i)CVE-\s*(\d{4})-\s*(\d{4,10}|\d{0,9}\{[\d,\s]+\})`)
)

// parse returns the entries in the order of the text. It passes over whatever stands between them.
func parse(text string) (entries []entry) {
	text = input.Unmarked(text)
	start, end, open := 0, 0, false
	for line := range strings.Lines(text) {
		end += len(line)
		if head := heading.FindStringSubmatch(line); head != nil {
			e := entry{source: head[1], version: head[2]}
			if word := urgency.FindStringSubmatch(head[3]); word != nil {
				e.urgency = strings.ToLower(word[1])
			}
			entries = append(entries, e)
			start, open = end, true
			continue
		}
		if !open {
			continue
		}
		last := &entries[len(entries)-1]
		if signed := trailer.FindStringSubmatch(line); signed != nil {
			last.date, open = strings.TrimSpace(signed[1]), false
		} else {
			last.body = text[start:end]
		}
	}
	return entries
}

// cves finds the numbers in a text, also wrapped ones and lists such as CVE-2026-{1001,1002}.
func cves(text string) (found []string) {
	for _, match := range cve.FindAllStringSubmatch(text, -1) {
		stem, list, _ := strings.Cut(strings.TrimSuffix(match[2], "}"), "{")
		for ending := range strings.SplitSeq(list, ",") {
			number := stem + strings.Join(strings.Fields(ending), "")
			if len(number) >= 4 && len(number) <= 10 {
				found = append(found, "CVE-"+match[1]+"-"+number)
			}
		}
	}
	return newestFirst(found)
}

func newestFirst(numbers []string) []string {
	slices.SortFunc(numbers, func(a, b string) int { return cmp.Or(pve.CompareVersions(b, a), cmp.Compare(b, a)) })
	return slices.Compact(numbers)
}

func rank(urgency string) int {
	return slices.Index([]string{"low", "medium", "high", "critical", "emergency"}, urgency)
}

// printable makes UTF-8 that can neither steer a terminal nor hide or reorder text. Invalid bytes count as Latin-1.
// An escape sequence loses only its control characters: dropping all of it would hide what it encloses.
func printable(text string) string {
	var b strings.Builder
	for text = strings.ReplaceAll(text, "\r\n", "\n"); text != ""; {
		r, size := utf8.DecodeRuneInString(text)
		if size == 1 {
			r = rune(text[0])
		}
		text = text[size:]
		switch {
		case r == '\t':
			b.WriteString("    ")
		case r == '\n', unicode.IsGraphic(r):
			b.WriteRune(r)
		default:
			b.WriteRune(unicode.ReplacementChar)
		}
	}
	return b.String()
}
