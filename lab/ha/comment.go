package ha

import (
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// printComments turns the comments of resources or groups into the bytes that Perl prints without an encoding: Latin-1 if all characters
// fit, otherwise UTF-8 for the whole file.
func printComments(sections []pvetool.Section) {
	for _, s := range sections {
		if strings.ContainsFunc(s.Values["comment"], func(r rune) bool { return r > unicode.MaxLatin1 }) {
			return
		}
	}
	for _, s := range sections {
		if comment, ok := s.Values["comment"]; ok {
			s.Values["comment"] = pvetool.Unencoded(comment)
		}
	}
}

// readComments takes each byte of a comment for a character, as Perl does with a file that it does not decode.
func readComments(sections []pvetool.Section) []pvetool.Section {
	for _, s := range sections {
		if comment, ok := s.Values["comment"]; ok {
			var text strings.Builder
			for _, b := range []byte(comment) {
				text.WriteRune(rune(b))
			}
			s.Values["comment"] = text.String()
		}
	}
	return sections
}

// oneLine checks a comment.
func oneLine(comment string) string {
	if strings.ContainsAny(comment, "\r\n") {
		return "property contains a line feed"
	}
	return atMost(4096)(comment)
}
