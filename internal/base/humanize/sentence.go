package humanize

import "strings"

// Sentence ends a text with a full stop, unless it is empty or already ends as a sentence.
func Sentence(text string) string {
	if text == "" || strings.ContainsAny(text[len(text)-1:], ".?!") {
		return text
	}
	return text + "."
}
