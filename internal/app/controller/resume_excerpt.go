package controller

import (
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Lengths in characters: of an excerpt, and of its part before the first difference.
const (
	maxItemText = 200
	itemContext = 60
)

// shortenItem prepares a decision of a resume for display. The item's old and new values can be whole files, so they
// are cut to the place where they start to differ. Secrets are masked first.
func (s *session) shortenItem(item resume.Item) resume.Item {
	mask := func(text string) []rune { return []rune(s.c.Secrets.RedactCommand(s.c.Secrets.Redact(text))) }
	before, now := mask(s.maskAnswer(item.Old)), mask(s.maskAnswer(item.New))
	same := 0
	for same < min(len(before), len(now)) && before[same] == now[same] {
		same++
	}
	from := max(same-itemContext, 0)
	item.Work = strings.ReplaceAll(excerptFrom(mask(item.Work), 0), "\n", " ")
	item.Old = excerptFrom(before, from)
	item.New = excerptFrom(now, from)
	return item
}

func excerptFrom(text []rune, from int) string {
	to := min(from+maxItemText, len(text))
	part := string(text[from:to])
	if from > 0 {
		part = "…" + part
	}
	if to < len(text) {
		part += "…"
	}
	return part
}
