package lua

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// maxBody is how much of an answer is read.
const maxBody = 1 << 20

// web are the functions that ask servers.
func web(env Environment) []Func {
	options := Param{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: []Param{
		{Name: "headers", Type: typeTable, Optional: true, Default: map[string]Value{}, Doc: "headers of the request, strings or secrets"},
		{Name: "timeout", Type: typeDuration, Optional: true, Default: 10 * time.Second, Doc: "how long the whole exchange may take"},
	}}
	postOptions := options
	postOptions.Fields = append(slices.Clone(options.Fields), Param{
		Name: "changes", Type: typeBool, Optional: true, Default: true, Doc: "whether the request may change something; if so, plans and `--check` do not send it",
	})
	address := Param{Name: "url", Type: typeText, Doc: "the address, http or https"}
	answer := []Param{{Name: "answer", Type: typeTable, Doc: "the response, whatever the status", Fields: []Param{
		{Name: "status", Type: typeNumber, Doc: "its status, such as 200"},
		{Name: "body", Type: typeText, Doc: "its body, of up to 1 MiB"},
		{Name: "headers", Type: typeTable, Doc: "its headers, under names such as Content-Type"},
	}}}
	const fails = "scripts may not make requests there (`http = true` in the task allows it, `--http` with `pxrun run`); the server does not answer in time, or redirects a request with secrets to another server; the body is too long"
	return []Func{
		{
			Name: "http.get", Doc: "Sends a GET request.", Params: []Param{address, options}, Returns: answer, Errors: fails,
			Example: `local status = http.get("http://192.0.2.80/health").status`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				return env.request(ctx, http.MethodGet, args[0].(string), nil, args[1].(map[string]Value))
			},
		},
		{
			Name: "http.post", Doc: "Sends a POST request.",
			Params: []Param{address, {Name: "body", Type: typeText + "|" + typeSecret, Doc: "the request body"}, postOptions}, Returns: answer, Errors: fails,
			Example: `http.post("http://192.0.2.80/notes", json.encode({text = "done"}), {headers = {["Content-Type"] = "application/json"}})`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				return env.request(ctx, http.MethodPost, args[0].(string), args[1], args[2].(map[string]Value))
			},
		},
	}
}

func (e Environment) request(ctx context.Context, method, address string, body Value, options map[string]Value) ([]Value, error) {
	if e.HTTP == nil {
		return nil, errors.New("this script may not make requests: write http = true in its task or module, or give --http to pxrun run")
	}
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" || parsed.Scheme != "http" && parsed.Scheme != "https" {
		return nil, errors.New("argument 1 (url) must start with http:// or https://")
	}
	ctx, cancel := context.WithTimeout(ctx, options["timeout"].(time.Duration))
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(hidden(body).Reveal()))
	if err != nil {
		return nil, err
	}
	_, hides := body.(secret.String)
	for name, value := range options["headers"].(map[string]Value) {
		switch value.(type) {
		case string:
		case secret.String:
			hides = true
		default:
			return nil, fmt.Errorf("headers: %s must be a string or a secret, got %s", name, kindOf(value))
		}
		request.Header.Set(name, hidden(value).Reveal())
	}
	if changes, _ := options["changes"].(bool); changes && e.InterceptPost != nil {
		// Only the server is passed on: the path of a webhook is a credential.
		return []Value{map[string]Value{"status": http.StatusOK, "body": "", "headers": map[string]Value{}}}, e.InterceptPost(ctx, parsed.Host)
	}
	client := *e.HTTP
	if hides {
		client.CheckRedirect = stay
	}
	response, err := client.Do(request)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("no response from %s within %s", parsed.Host, options["timeout"])
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxBody+1))
	if ctx.Err() != nil {
		return nil, fmt.Errorf("incomplete response from %s within %s", parsed.Host, options["timeout"])
	}
	if err != nil {
		return nil, err
	}
	if len(text) > maxBody {
		return nil, fmt.Errorf("the response is larger than %s", size(maxBody))
	}
	headers := map[string]Value{}
	for name := range response.Header {
		headers[name] = response.Header.Get(name)
	}
	return []Value{map[string]Value{"status": response.StatusCode, "body": string(text), "headers": headers}}, nil
}

// stay follows a server to another place on it, and to no other: secrets of the request would go there too.
func stay(next *http.Request, before []*http.Request) error {
	first := before[0].URL
	switch {
	case len(before) >= 10:
		return errors.New("too many redirects")
	case next.URL.Host != first.Host || next.URL.Scheme != first.Scheme && next.URL.Scheme != "https":
		return fmt.Errorf("%s redirects to %s://%s, which would get its secrets: if you trust that server, request its URL directly", first.Host, next.URL.Scheme, next.URL.Host)
	}
	return nil
}
