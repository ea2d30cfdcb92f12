package pveproxy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// call is a request that has been read.
type call struct {
	method, path string
	params       url.Values
	ticket, csrf string
}

// pvesh is the command line that makes the same call.
func (c call) pvesh() []string {
	argv := []string{"pvesh", pvetool.Verbs[c.method], c.path}
	for _, name := range slices.Sorted(maps.Keys(c.params)) {
		for _, value := range c.params[name] {
			argv = append(argv, "--"+name, value)
		}
	}
	return append(argv, "--output-format", "json")
}

const maxBody = 512 << 10

// readCall reads a request to its end. It returns a response if the request is refused for its form.
func readCall(r *http.Request) (call, *response) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	var latin1 []rune // unlike pvesh, it takes each byte of a path for a character
	for _, b := range []byte(r.URL.Path) {
		latin1 = append(latin1, rune(b))
	}
	path, isAPI := strings.CutPrefix(string(latin1), "/api2/json")
	c := call{method: r.Method, path: "/" + strings.Trim(path, "/"), csrf: r.Header.Get("CSRFPreventionToken")}
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	switch {
	case err != nil:
		return c, plain(http.StatusBadRequest, "bad request")
	case pvetool.Verbs[r.Method] == "":
		return c, plain(http.StatusNotImplemented, fmt.Sprintf("method '%s' not available", r.Method))
	case len(r.TransferEncoding) > 0:
		return c, plain(http.StatusNotImplemented, "chunked transfer encoding not supported")
	case !isAPI:
		return c, plain(http.StatusNotImplemented, "no such uri")
	case len(body) > 0 && r.Method != http.MethodPost && r.Method != http.MethodPut:
		return c, plain(http.StatusNotImplemented, fmt.Sprintf("Unexpected content for method '%s'", r.Method))
	case len(body) > maxBody:
		return c, plain(http.StatusNotImplemented, "for data too large")
	case kind == "application/json" && (r.Method == http.MethodPost || r.Method == http.MethodPut):
		c.params, err = decodeJSON(body)
	case kind == "" || kind == "application/x-www-form-urlencoded" || len(body) == 0:
		c.params, err = url.ParseQuery(string(body))
	default:
		return c, plain(http.StatusVariantAlsoNegotiates, fmt.Sprintf("upload 'Content-Type '%s' not implemented", kind))
	}
	if err != nil {
		return c, plain(http.StatusInternalServerError, "malformed request body: "+err.Error())
	}
	maps.Copy(c.params, r.URL.Query())
	if cookie, err := r.Cookie("PVEAuthCookie"); err == nil {
		c.ticket, _ = url.PathUnescape(cookie.Value) // a broken one is none
	}
	return c, nil
}

// decodeJSON reads an object of scalars and arrays of scalars.
func decodeJSON(body []byte) (url.Values, error) {
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if err := decoder.Decode(&object); err != nil {
		return nil, err
	}
	params := url.Values{}
	for name, value := range object {
		items, isArray := value.([]any)
		if !isArray {
			items = []any{value}
		}
		for _, item := range items {
			switch item := item.(type) {
			case nil:
			case bool:
				params.Add(name, map[bool]string{false: "0", true: "1"}[item])
			case string, json.Number:
				params.Add(name, fmt.Sprint(item))
			default:
				return nil, fmt.Errorf("%s is neither a scalar nor an array of scalars", name)
			}
		}
	}
	return params, nil
}

// response is an answer. The status line has the first line of an error's text.
type response struct {
	status int
	reason string
	isJSON bool
	body   []byte
}

// The statuses with which pveproxy reports that it could not pass a call on.
const (
	statusNoConnection = 595
	statusNoAnswer     = 596
)

func plain(status int, text string) *response {
	return &response{status: status, reason: text, body: []byte(text)}
}

func withJSON(status int, reason string, body pvetool.Object) *response {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(body); err != nil {
		return plain(http.StatusInternalServerError, err.Error())
	}
	return &response{status: status, reason: reason, isJSON: true, body: bytes.TrimSpace(out.Bytes())}
}

func success(data any) *response {
	body := pvetool.Object{"data": data}
	if page, ok := data.(pvetool.Page); ok {
		body["total"] = page.Total
	}
	return withJSON(http.StatusOK, "OK", body)
}

// refusal is the answer to a route's error. As in Perl, an error that got a prefix has lost its status.
func (c call) refusal(err error) *response {
	status, text := http.StatusInternalServerError, strings.TrimRight(err.Error(), "\n")+"\n"
	body := pvetool.Object{"data": nil}
	switch err := err.(type) { //nolint:errorlint // see above
	case *pvetool.ParamError:
		problems := map[string]string{}
		for _, line := range err.Lines {
			name, problem, _ := strings.Cut(line, ": ")
			problems[name] = problem
		}
		status, text, body["errors"] = http.StatusBadRequest, err.Head+"\n", problems
	case *pvetool.StatusError:
		status = err.Status
	}
	if errors.Is(err, pvetool.ErrNoHandler) || strings.HasPrefix(text, "No '"+pvetool.Verbs[c.method]+"' handler defined") {
		status, text = http.StatusNotImplemented, fmt.Sprintf("Method '%s %s' not implemented", c.method, c.path)
	}
	body["message"] = text
	return withJSON(status, text, body)
}

func (r *response) encode(last bool) []byte {
	var b bytes.Buffer
	reason := r.reason[:strings.IndexAny(r.reason+"\n", "\r\n")]
	fmt.Fprintf(&b, "HTTP/1.1 %d %s\r\nServer: pve-api-daemon/3.0\r\n", r.status, cmp.Or(reason, http.StatusText(r.status)))
	fmt.Fprintf(&b, "Connection: %s\r\n", map[bool]string{false: "Keep-Alive", true: "close"}[last])
	if r.isJSON {
		b.WriteString("Content-Type: application/json;charset=UTF-8\r\n")
	}
	if len(r.body) > 0 { // an empty answer ends with the connection
		fmt.Fprintf(&b, "Content-Length: %d\r\n", len(r.body))
	}
	b.WriteString("\r\n")
	b.Write(r.body)
	return b.Bytes()
}
