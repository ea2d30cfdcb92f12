package pvetool

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// EncodeText percent-encodes what may not stand in a line.
func EncodeText(text string) string {
	var b strings.Builder
	for i := range len(text) {
		if c := text[i]; c < 0x20 || c == '%' || c == ':' || c >= 0x7f {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

var escaped = regexp.MustCompile(`%[[:xdigit:]]{2}`)

// DecodeText reverses EncodeText.
func DecodeText(text string) string {
	return escaped.ReplaceAllStringFunc(text, func(code string) string {
		b, _ := hex.DecodeString(code[1:]) // the pattern admits hex digits only
		return string(b)
	})
}

// Unencoded is what Perl writes for a text without an encoding: Latin-1 if all characters fit, otherwise UTF-8.
func Unencoded(text string) string {
	var latin1 []byte
	for _, r := range text {
		if r > unicode.MaxLatin1 {
			return text
		}
		latin1 = append(latin1, byte(r&0xff))
	}
	return string(latin1)
}
