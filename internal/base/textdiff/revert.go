package textdiff

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// wordOrSign matches an escape such as \n, a word or number, or any other character.
var wordOrSign = lazy.Compile(`\\.|[\w.]+|.`)

func wordPerLine(text string) string { return wordOrSign.ReplaceAllString(text, "$0\n") }

// Revert takes the edits that led from first to edited out of a later text, word by word. It leaves the places at which the
// later text differs from the edited one. The texts must have no line breaks, like compact JSON.
func Revert(first, edited, later string) string {
	base := wordPerLine(edited)
	var words []string // those of the later text
	var places []int   // for each word of base, its index in words, or -1
	walk(base, wordPerLine(later), foldMoves, func(gone, come, stay []string) {
		for range gone {
			places = append(places, -1)
		}
		words = append(words, come...)
		for _, word := range stay {
			places = append(places, len(words))
			words = append(words, word)
		}
	})
	places = append(places, len(words))
	words = append(words, "")
	at := 0
	walk(base, wordPerLine(first), foldMoves, func(gone, come, stay []string) {
		if span := places[at : at+max(len(gone), 1)]; isUnbroken(span) {
			clear(words[span[0] : span[0]+len(gone)])
			words[span[0]] = strings.Join(come, "") + words[span[0]]
		}
		at += len(gone) + len(stay)
	})
	return strings.ReplaceAll(strings.Join(words, ""), "\n", "")
}

func isUnbroken(places []int) bool {
	for i, place := range places {
		if place < 0 || place != places[0]+i {
			return false
		}
	}
	return true
}
