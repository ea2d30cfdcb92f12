package lua_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// echoServer answers with the method and the body. A path that is a status redirects with it.
func echoServer(t *testing.T) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status, err := strconv.Atoi(r.URL.Path[1:]); err == nil {
			http.Redirect(w, r, "/", status)
			return
		}
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s(%s)", r.Method, body)
	}))
	t.Cleanup(server.Close)
	return server
}

func TestEveryMethodPassesSendAndReachesTheServer(t *testing.T) {
	server := echoServer(t)
	for _, c := range []struct {
		call, method, response string
		changes                bool
	}{
		{`get(url)`, "GET", "200 GET()", false},
		{`get(url, {changes = true})`, "GET", "200 GET()", true},
		{`post(url, "a")`, "POST", "200 POST(a)", true},
		{`post(url, "a", {changes = false})`, "POST", "200 POST(a)", false},
		{`put(url, "a")`, "PUT", "200 PUT(a)", true},
		{`patch(url, "a")`, "PATCH", "200 PATCH(a)", true},
		{`delete(url)`, "DELETE", "200 DELETE()", true},
		{`delete(url, {body = "a"})`, "DELETE", "200 DELETE(a)", true},
		{`delete(url .. "/301")`, "DELETE", "301 ", true},
		{`delete(url .. "/303")`, "DELETE", "200 GET()", true},
		{`put(url .. "/307", "a")`, "PUT", "200 PUT(a)", true},
		{`post(url .. "/302", "a")`, "POST", "200 GET()", true},
	} {
		t.Run(c.call, func(t *testing.T) {
			var seen []lua.Request
			env := lua.Environment{HTTP: server.Client()}
			env.Send = func(ctx context.Context, r lua.Request, send func(context.Context) error) error {
				seen = append(seen, r)
				return send(ctx)
			}
			result, err := in(t, env, fmt.Sprintf(`local url = %q local r = http.%s return r.status .. " " .. r.body`, server.URL, c.call))
			require.NoError(t, err)
			require.Equal(t, []lua.Value{c.response}, result.Values)
			require.Equal(t, []lua.Request{{Method: c.method, Server: server.Listener.Addr().String(), Changes: c.changes}}, seen)
		})
	}
}

func TestAFailedRequestDoesNotShowItsPath(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer server.Close()
	result, err := in(t, lua.Environment{HTTP: server.Client()}, `return pcall(http.post, "`+server.URL+`/hooks/T0KEN", "")`)
	require.NoError(t, err)
	require.Contains(t, result.Values[1], server.Listener.Addr().String())
	require.NotContains(t, result.Values[1], "T0KEN")
}
