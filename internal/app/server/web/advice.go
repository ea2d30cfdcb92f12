package web

import (
	"html"
	"html/template"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// markedAdvice cannot match data, because the templates escape it.
var markedAdvice = lazy.Compile(`<advice>([^<]*)</advice>`)

// markAdvice marks a text for completeAdvice. A nested template does not know the site of its page.
func markAdvice(text string) template.HTML {
	return template.HTML("<advice>" + html.EscapeString(text) + "</advice>") //nolint:gosec // the text is escaped
}

// completeAdvice adds flags to the commands in the marked texts of a page, and removes the marks.
func completeAdvice(page, flags string) string {
	return markedAdvice.ReplaceAllStringFunc(page, func(marked string) string {
		text := html.UnescapeString(markedAdvice.FindStringSubmatch(marked)[1])
		return html.EscapeString(suggest.Complete(text, flags))
	})
}

func (v view) commandFlags() string { return v.flags }

// offer is an option of a remedy with its number. The fix has number 1.
type offer struct {
	remedy.Option
	Number int
}

func offersOf(r *remedy.Remedy) (all []offer) {
	for i, o := range r.Offers() {
		all = append(all, offer{o, i + 2})
	}
	return all
}
