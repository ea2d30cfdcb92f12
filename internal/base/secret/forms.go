package secret

import (
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/textdiff"
)

// form is one way in which a secret is written.
type form struct {
	text string
	// piece is the length from which a part of it is masked too, as after wrapping or cutting; 0 if only the whole is.
	// Pieces begin every step bytes.
	piece, step int
}

// forms is the one list of what a secret may look like in a text.
func forms(text string) []form {
	all := []form{{text: text}}
	if len(text) < shortest {
		return all // its encodings are too short to tell from anything else
	}
	// Messages put a text on one line, and terminals get spaces for tabs. Plans name what cannot be seen.
	for _, spaced := range []string{
		strings.Join(strings.Fields(text), " "), strings.ReplaceAll(text, "\t", "    "),
		textdiff.Visible(text, false), textdiff.Visible(text, true),
	} {
		if spaced != text && len(spaced) >= shortest {
			all = append(all, form{text: spaced})
		}
	}
	for _, quoted := range slices.Concat(quotedForms(text), escapedForms(text)) {
		all = append(all, form{text: quoted})
	}
	for _, encoded := range append(base64Forms(text), base32.StdEncoding.EncodeToString([]byte(text))[:len(text)*8/5]) {
		all = append(all, form{encoded, 8, 1})
	}
	digits := hex.EncodeToString([]byte(text))
	all = append(all, form{digits, 12, 2}, form{strings.ToUpper(digits), 12, 2})
	if len(text) >= minDistinctive {
		all = append(all, form{fmt.Sprintf("% x", text), 17, 3})
	}
	return all
}

var (
	tokenRun = lazy.Compile(`[A-Za-z0-9+_-]{16,}`)
	// irregular is frequent in generated keys and rare in names.
	irregular = lazy.Compile(`[0-9][A-Za-z]|[a-z][A-Z]`)
)

// tokens are the parts of a secret that look generated. Pieces of other parts, such as the host of a URL, are ordinary text.
func tokens(text string) []form {
	var all []form
	for _, run := range tokenRun.FindAllString(text, -1) {
		if len(irregular.FindAllStringIndex(run, 3)) == 3 {
			all = append(all, form{run, 12, 1})
		}
	}
	return all
}

// parts are the text, the text without surrounding space, and its lines. Short lines (a brace, a blank) and the public
// frame of PEM blocks are no secrets.
func parts(text string) []string {
	all := []string{text}
	trimmed := strings.TrimSpace(text)
	if trimmed != text {
		all = append(all, trimmed)
	}
	if !strings.Contains(trimmed, "\n") {
		return all
	}
	for line := range strings.Lines(trimmed) {
		line = strings.TrimSpace(line)
		if len(line) >= shortest && !strings.HasPrefix(line, "-----") {
			all = append(all, line)
		}
	}
	return all
}

func quotedForms(text string) []string {
	all := []string{
		shellescape.Quote(text),
		strings.ReplaceAll(text, `'`, `'"'"'`),
		strings.ReplaceAll(text, `'`, `'\''`),
		url.QueryEscape(text),
		url.PathEscape(text),
		strings.Trim(strconv.Quote(text), `"`),
		strings.Trim(strconv.QuoteToASCII(text), `"`),
	}
	if quoted, err := json.Marshal(text); err == nil {
		all = append(all, string(quoted[1:len(quoted)-1]))
	}
	var plain strings.Builder
	encoder := json.NewEncoder(&plain)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(text); err == nil {
		quoted := strings.TrimSpace(plain.String())
		all = append(all, quoted[1:len(quoted)-1], asciiJSON(quoted[1:len(quoted)-1]))
	}
	return all
}

// escapers write a text as common programs do.
var escapers = func() []*strings.Replacer {
	all := []*strings.Replacer{
		strings.NewReplacer(`'`, `''`),                        // YAML, SQL
		strings.NewReplacer(`"`, `""`),                        // CSV
		backslashBefore(`"\/`),                                // PHP's JSON
		backslashBefore(`'\`),                                 // Python, Data::Dumper
		backslashBefore("\"\\$`"),                             // export -p
		backslashBefore(" !\"$&'()*,;<>?[\\]^`{|}"),           // printf %q
		backslashBefore(" !\"#$%&'()*+,-./:;<=>?@[\\]^`{|}~"), // quotemeta
	}
	for _, q := range [][2]string{{`"`, `'`}, {"&#34;", "&#39;"}, {"&quot;", "&#39;"}, {"&quot;", "&apos;"}, {"&quot;", "&#x27;"}} {
		all = append(all, strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, q[0], `'`, q[1]))
	}
	return all
}()

func backslashBefore(special string) *strings.Replacer {
	var pairs []string
	for _, r := range special {
		pairs = append(pairs, string(r), `\`+string(r))
	}
	return strings.NewReplacer(pairs...)
}

// uriMarks restores what JavaScript's encodeURIComponent does not escape.
var uriMarks = strings.NewReplacer("%21", "!", "%27", "'", "%28", "(", "%29", ")", "%2A", "*")

func escapedForms(text string) []string {
	percent := strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
	all := []string{percent, uriMarks.Replace(percent), strings.ReplaceAll(percent, "%2F", "/"), url.User(text).String()}
	for _, e := range escapers {
		all = append(all, e.Replace(text))
	}
	return all
}

// asciiJSON escapes what is not ASCII, as Python does.
func asciiJSON(quoted string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(quoted)) {
		if unit < 0x80 {
			out = append(out, byte(unit))
		} else {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return string(out)
}

// base64Forms are what stays the same in the base64 of any text that holds the secret: for each of the three places
// that it can begin at in a group of three bytes, the characters that depend on nothing around it.
func base64Forms(text string) []string {
	var all []string
	for offset := range 3 {
		padded := append(make([]byte, offset), text...)
		first := (offset*8 + 5) / 6    // characters that bytes before the secret have a part in
		last := len(padded) * 8 / 6    // characters that it fills entirely
		if last-first < 2*shortest-2 { // too short to tell from chance
			continue
		}
		for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			all = append(all, encoding.EncodeToString(padded)[first:last])
		}
	}
	return all
}
