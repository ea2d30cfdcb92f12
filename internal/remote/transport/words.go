package transport

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// segments splits a word into runs of visible characters and single ones that cannot be seen.
var segments = lazy.Compile(`([\pL\pM\pN\pP\pS ]+)|(?s:.)`)

// Words shows a program and its arguments on one line, as they would be typed in bash.
func Words(argv []string) string {
	words := make([]string, len(argv))
	for i, arg := range argv {
		for _, m := range segments.FindAllStringSubmatch(arg, -1) {
			if m[1] != "" && utf8.ValidString(m[1]) {
				words[i] += shellescape.Quote(m[1])
			} else {
				escaped := strconv.QuoteToASCII(m[0])
				words[i] += "$'" + strings.ReplaceAll(escaped[1:len(escaped)-1], "'", `\'`) + "'"
			}
		}
		if arg == "" || i == 0 && words[i] == arg && strings.Contains(arg, "=") { // a shell would see nothing, or an assignment
			words[i] = "'" + arg + "'"
		}
	}
	return strings.Join(words, " ")
}
