package ha

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// Unlike those of rules, comments of resources and groups are not percent-encoded (pve-ha-manager 5.2.0, Resources.pm and Groups.pm).
// Their files are read as bytes and printed without an encoding, so Perl writes Latin-1. If a new comment has a character beyond Latin-1,
// it writes the whole file as UTF-8 instead, and encodes comments that were UTF-8 already a second time.

func parseComment(stored string) string {
	if utf8.ValidString(stored) {
		return stored
	}
	return config.Bytewise(stored)
}

// CommentArgument is the value of --comment for a resource or group. A comment beyond Latin-1 is passed as one character per UTF-8 byte:
// it is stored exactly as it would be otherwise, and the other comments in the file stay intact.
func CommentArgument(comment string) string {
	if strings.ContainsFunc(comment, func(r rune) bool { return r > unicode.MaxLatin1 }) {
		return config.Bytewise(comment)
	}
	return comment
}
