package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/app/server/webhook"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// closedSchema is the document with its components closed, so that a field that it lacks is an error too.
var closedSchema = sync.OnceValue(func() *jsonschema.Compiler {
	document := must(openAPI(handlers{}.operations()))
	for _, component := range document["components"].(object)["schemas"].(object) {
		component.(object)["additionalProperties"] = component.(object)["additionalProperties"] == true
	}
	compiler := jsonschema.NewCompiler()
	compiler.AssertFormat()
	return must(compiler, compiler.AddResource("openapi.json", must(jsonschema.UnmarshalJSON(bytes.NewReader(must(json.Marshal(document)))))))
})

// client calls the routes as ada, and validates every response and every accepted body against the schema.
type client struct {
	*fleettest.World
	t         *testing.T
	mux       *http.ServeMux
	role      access.Role
	header    http.Header
	audit     *access.Audit
	succeeded map[string]bool // by pattern
}

func newClient(t *testing.T, options ...func(*fleet.Config)) *client {
	c := &client{
		World: fleettest.New(t, options...), t: t, role: access.Administer, header: http.Header{"Content-Type": {mediaJSON}},
		audit: must(access.OpenAudit(t.TempDir())), succeeded: map[string]bool{},
	}
	c.mount(webhook.Config{})
	return c
}

func (c *client) mount(hooks webhook.Config) *webhook.Receiver {
	hooks.Fleet, hooks.Audit = c.Fleet, c.audit
	receiver := must(webhook.Open(c.t.Context(), hooks))
	c.t.Cleanup(receiver.Close)
	c.mux = http.NewServeMux()
	for _, route := range Routes(Config{c.Fleet, c.audit, receiver}) {
		c.mux.Handle(route.Pattern, route.Handler)
	}
	return receiver
}

func (c *client) get(path string) object { return c.call("GET "+path, "", http.StatusOK) }

func (c *client) call(target, body string, status int) object {
	c.t.Helper()
	r, w := c.request(target, body), httptest.NewRecorder()
	c.mux.ServeHTTP(w, r)
	require.Equal(c.t, status, w.Code, "%s %s: %s", target, body, w.Body)
	media := w.Header().Get("Content-Type")
	if status >= http.StatusBadRequest {
		return c.validate(w.Body.String(), "/components/responses/Problem", "content", media, "schema")
	}
	if r.Method == http.MethodPost {
		c.validate(cmp.Or(body, "{}"), pointerTo(r), "requestBody", "content", mediaJSON, "schema")
	}
	c.succeeded[r.Pattern] = true
	return c.validate(w.Body.String(), pointerTo(r), "responses", fmt.Sprint(status), "content", media, "schema")
}

func (c *client) request(target, body string) *http.Request {
	method, path, _ := strings.Cut(target, " ")
	ctx := access.WithPerson(c.t.Context(), access.Person{Name: "ada", Role: c.role})
	r := httptest.NewRequestWithContext(ctx, method, prefix+path, strings.NewReader(body))
	r.Header = c.header.Clone()
	return r
}

func escape(key string) string { return "/" + url.PathEscape(strings.ReplaceAll(key, "/", "~1")) }

func pointerTo(r *http.Request) string {
	method, path, _ := strings.Cut(r.Pattern, " ")
	return "/paths" + escape(path) + escape(strings.ToLower(method))
}

func (c *client) validate(text, pointer string, keys ...string) object {
	c.t.Helper()
	for _, key := range keys {
		pointer += escape(key)
	}
	value := must(jsonschema.UnmarshalJSON(strings.NewReader(text)))
	require.NoError(c.t, must(closedSchema().Compile("openapi.json#"+pointer)).Validate(value))
	return value.(object)
}
