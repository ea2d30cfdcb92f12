package web

import (
	"context"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is the pages of a fleet, visited by ada. It lives in a synctest bubble.
type world struct {
	*fleettest.World
	t     *testing.T
	pages *Pages
	mux   *http.ServeMux
	role  access.Role
}

func newWorld(t *testing.T, options ...func(*fleet.Config)) *world {
	w := &world{World: fleettest.New(t, options...), t: t, mux: http.NewServeMux(), role: access.Administer}
	audit, err := access.OpenAudit(t.TempDir() + "/server")
	require.NoError(t, err)
	w.pages = New(w.Fleet, audit)
	for _, route := range w.pages.Routes() {
		w.mux.Handle(route.Pattern, route.Handler)
	}
	pass(5 * time.Second)
	return w
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) { test(t, newWorld(t)) })
}

// pass lets simulated time pass.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (w *world) request(ctx context.Context, method, path string, body io.Reader) *http.Request {
	return httptest.NewRequestWithContext(access.WithPerson(ctx, access.Person{Name: "ada", Role: w.role}), method, path, body)
}

func (w *world) do(method, path string, form url.Values) *httptest.ResponseRecorder {
	r, response := w.request(w.t.Context(), method, path, strings.NewReader(form.Encode())), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w.mux.ServeHTTP(response, r)
	return response
}

// get also checks that the page has nothing that the content policy blocks.
func (w *world) get(path string) string {
	w.t.Helper()
	response := w.do(http.MethodGet, path, nil)
	page := response.Body.String()
	require.Equal(w.t, http.StatusOK, response.Code, page)
	for _, blocked := range []string{"<style", ` style="`, "<script>", `="http`, "ZgotmplZ"} {
		require.NotContains(w.t, page, blocked)
	}
	return page
}

// formOn reads the hidden fields of a page's form, and adds those of a query.
func (w *world) formOn(page, action, query string) url.Values {
	w.t.Helper()
	_, form, found := strings.Cut(page, `action="`+action+`"`)
	require.True(w.t, found, "no form for %s in %s", action, page)
	form, _, _ = strings.Cut(form, "</form>")
	values, err := url.ParseQuery(query)
	require.NoError(w.t, err)
	for _, field := range regexp.MustCompile(`type="hidden" name="(\w+)" value="(.*?)"`).FindAllStringSubmatch(form, -1) {
		values.Set(field[1], html.UnescapeString(field[2]))
	}
	return values
}

// submit sends a form of the page at path, and returns where that leads.
func (w *world) submit(path, action, query string) string {
	w.t.Helper()
	response := w.do(http.MethodPost, action, w.formOn(w.get(path), action, query))
	require.Equal(w.t, http.StatusSeeOther, response.Code, response.Body.String())
	return response.Header().Get("Location")
}

// linkOn is the target of the link with a rel, or "".
func linkOn(page, rel string) string {
	_, link, _ := strings.Cut(page, `rel="`+rel+`" href="`)
	link, _, _ = strings.Cut(link, `"`)
	return html.UnescapeString(link)
}
