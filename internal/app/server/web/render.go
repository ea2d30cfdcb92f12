package web

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/httpstatus"
)

// shell is the data of what surrounds a view.
type shell struct {
	view
	Person         access.Person
	Stream, Notice string
}

func (p *Pages) page(s screen) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, status := load(s, r)
		p.write(w, r, status, v)
	}
}

// load gives the view of a screen, or of its error.
func load(s screen, r *http.Request) (view, int) {
	v, err := s(r)
	if err != nil {
		return errorView(httpstatus.Of(err), err.Error(), ""), httpstatus.Of(err)
	}
	return v.forPerson(r), http.StatusOK
}

func (v view) forPerson(r *http.Request) view {
	person := access.PersonOf(r.Context())
	v.Operate, v.Administer = person.May(access.Operate), person.May(access.Administer)
	return v
}

func (p *Pages) write(w http.ResponseWriter, r *http.Request, status int, v view) {
	s := shell{view: v, Person: access.PersonOf(r.Context()), Notice: notice(r.URL.Query().Get(noticeKey)).text()}
	s.Administer = s.Person.May(access.Administer)
	if !v.static {
		s.Stream = livePrefix + address(r.URL)
	}
	html, err := p.render(s, "top", v.template, "bottom")
	if err != nil {
		http.Error(w, "The page cannot be rendered: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, html) // escaped by html/template
}

// address is the same for all URLs of one view.
func address(u *url.URL) string {
	query := u.Query()
	query.Del(noticeKey)
	return withQuery(u.EscapedPath(), query)
}

// render is the only source of HTML, so no field can bring in characters that hide or reorder text.
func (p *Pages) render(data any, templates ...string) (string, error) {
	var b strings.Builder
	for _, name := range templates {
		if err := p.templates.ExecuteTemplate(&b, name, data); err != nil {
			return "", err
		}
	}
	flags := ""
	if v, isView := data.(interface{ commandFlags() string }); isView {
		flags = v.commandFlags()
	}
	return strings.Map(visible, completeAdvice(b.String(), flags)), nil
}

func visible(r rune) rune {
	if unicode.IsControl(r) && r != '\n' && r != '\t' || r > unicode.MaxASCII && unicode.Is(unicode.Bidi_Control, r) {
		return unicode.ReplacementChar
	}
	return r
}

// SignIn shows the sign-in page.
func (p *Pages) SignIn(w http.ResponseWriter, r *http.Request, status int, page access.SignInPage) {
	p.write(w, r, status, view{template: "signin", Title: "Sign in", Data: page, static: true})
}

// Error shows why a request was refused.
func (p *Pages) Error(w http.ResponseWriter, r *http.Request, status int, message string) {
	p.write(w, r, status, errorView(status, message, ""))
}

func errorView(status int, message, back string) view {
	title := http.StatusText(status)
	switch status {
	case http.StatusConflict:
		title = "Refused"
	case http.StatusBadGateway:
		title = "The cluster is unreachable"
	}
	return view{template: "error", Title: title, Data: struct{ Message, Back string }{message, back}, static: true}
}
