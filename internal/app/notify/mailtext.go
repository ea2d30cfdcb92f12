package notify

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"html"
	"io"
	"mime/quotedprintable"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// compose writes a mail as RFC 5322 and MIME want it: ASCII, in short lines.
func (m mailer) compose(c *call, to string, now time.Time) string {
	from := m.from.String()
	_, domain, qualified := strings.Cut(m.from.Address, "@")
	if !qualified { // the mail server adds its domain
		from = strings.NewReplacer("<@", "<", "@>", ">").Replace(from)
	}
	head := fmt.Sprintf("From: %s\nTo: %s\n%s\nDate: %s\nMessage-ID: <%s.%s@%s>\nAuto-Submitted: auto-generated\nMIME-Version: 1.0\n",
		from, to, folded("Subject:", headerWords(c.subject)), now.Format(time.RFC1123Z),
		c.progress.id, digest(to), cmp.Or(domain, "localhost"))
	if !m.UseHTML {
		return head + mailPart("plain", c.body)
	}
	return head + fmt.Sprintf("Content-Type: multipart/alternative;\n boundary=%[1]s\n\n--%[1]s\n%[2]s\n--%[1]s\n%[3]s\n--%[1]s--\n",
		c.progress.id, mailPart("plain", c.body), mailPart("html", "<pre>"+html.EscapeString(c.body)+"</pre>"))
}

var (
	// needsQuoting finds what 7-bit mail cannot carry, and needsEncoding what a header cannot.
	needsQuoting  = lazy.Compile(`[^\t\n -~]|.{900}`)
	needsEncoding = lazy.Compile(`[^ -~]|=\?|\S{900}`)
)

func mailPart(kind, text string) string {
	var part strings.Builder
	part.WriteString("Content-Type: text/" + kind + "; charset=utf-8\n")
	if !needsQuoting.MatchString(text) {
		return part.String() + "\n" + text
	}
	part.WriteString("Content-Transfer-Encoding: quoted-printable\n\n")
	quoted := quotedprintable.NewWriter(&part)
	io.WriteString(quoted, text)
	_ = quoted.Close() // a strings.Builder does not fail
	return part.String()
}

// headerWords are the words of a line, or the encoded words of RFC 2047 for it.
func headerWords(line string) (words []string) {
	if !needsEncoding.MatchString(line) {
		return strings.Fields(line)
	}
	for line != "" {
		n := min(len(line), 39) // 64 characters when encoded
		for n < len(line) && !utf8.RuneStart(line[n]) {
			n--
		}
		words, line = append(words, "=?utf-8?b?"+base64.StdEncoding.EncodeToString([]byte(line[:n]))+"?="), line[n:]
	}
	return words
}

func folded(name string, words []string) string {
	lines := []string{name}
	for i, word := range words {
		if i > 0 && len(lines[len(lines)-1])+len(word) >= 76 {
			lines = append(lines, "")
		}
		lines[len(lines)-1] += " " + word
	}
	return strings.Join(lines, "\n")
}
