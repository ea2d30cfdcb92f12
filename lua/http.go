package lua

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// maxBody is how much of an answer is read.
const maxBody = 1 << 20

// maxRedirects is how many requests one call may lead to.
const maxRedirects = 10

// Request is what may be shown of a script's request. Its path is not: that of a webhook is a credential.
type Request struct {
	Method, Server string
	// Changes says that it may change something.
	Changes bool
}

// web are the functions that ask servers.
func web(env Environment) []Func {
	body := Param{Name: "body", Type: typeText + "|" + typeSecret, Doc: "the request body"}
	return []Func{
		env.method(http.MethodGet, `local status = http.get("http://192.0.2.80/health").status`),
		env.method(http.MethodPost,
			`http.post("http://192.0.2.80/notes", json.encode({text = "done"}), {headers = {["Content-Type"] = "application/json"}})`, body),
		env.method(http.MethodPut, `http.put("http://192.0.2.80/backends/pve1/state", "drain")`, body),
		env.method(http.MethodPatch, `http.patch("http://192.0.2.80/devices/7", json.encode({status = "offline"}))`, body),
		env.method(http.MethodDelete, `http.delete("http://192.0.2.80/notes/7")`),
	}
}

var responseParam = Param{Name: "answer", Type: typeTable, Doc: "the response, even if it has an error status", Fields: []Param{
	{Name: "status", Type: typeNumber, Doc: "the status code, such as 200"},
	{Name: "body", Type: typeText, Doc: "the response body, of up to 1 MiB"},
	{Name: "headers", Type: typeTable, Doc: "the response headers by name, such as Content-Type"},
}}

// method declares the function of one HTTP method. body is its second parameter, if it has such a one.
func (e *Environment) method(method, example string, body ...Param) Func {
	options := Param{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: []Param{
		{Name: "headers", Type: typeTable, Optional: true, Default: map[string]Value{}, Doc: "the request headers, as strings or secrets"},
		{Name: "timeout", Type: typeDuration, Optional: true, Default: 10 * time.Second, Doc: "the total time limit for the request and the response"},
		{
			Name: "changes", Type: typeBool, Optional: true, Default: method != http.MethodGet,
			Doc: "whether the request is [a change](lua-runbook-rules.md#http-requests), which a plan does not send",
		},
	}}
	if method == http.MethodDelete {
		options.Fields = append(options.Fields, Param{
			Name: "body", Type: typeText + "|" + typeSecret, Optional: true, Doc: "a request body, for the few servers that require one",
		})
	}
	address := Param{Name: "url", Type: typeText, Doc: "the http or https URL"}
	return Func{
		Name: "http." + strings.ToLower(method), Doc: "Sends a " + method + " request.", Example: example,
		Params: slices.Concat([]Param{address}, body, []Param{options}), Returns: []Param{responseParam},
		Errors: "HTTP requests are not allowed (set `http = true` in the task, or pass `--http` to `pxrun run`); " +
			"the server does not respond in time, or redirects a request with secrets to another server; the body is too long",
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			options := args[len(args)-1].(map[string]Value)
			content := options["body"]
			if len(body) > 0 {
				content = args[1]
			}
			response, err := e.request(ctx, method, args[0].(string), content, options)
			return []Value{response}, err
		},
	}
}

// unsentResponse is what a script gets for a request that a preview does not send.
func unsentResponse() Value {
	return map[string]Value{"status": http.StatusOK, "body": "", "headers": map[string]Value{}}
}

func (e *Environment) request(ctx context.Context, method, address string, body Value, options map[string]Value) (Value, error) {
	if e.HTTP == nil {
		return nil, errors.New("this script may not make requests: set http = true in the script's task or module, or pass --http to pxrun run")
	}
	x, err := newExchange(ctx, method, address, body, options)
	if err != nil {
		return nil, err
	}
	response := unsentResponse()
	call := replay.CallOf(ctx)
	expectResult(ctx, true, func(response any) Value { return response })
	send := func(ctx context.Context) (err error) {
		if response, err = x.send(ctx, *e.HTTP); err == nil && options["changes"].(bool) {
			call.Report(ctx, response)
		}
		return err
	}
	r := Request{Method: method, Server: x.request.URL.Host, Changes: options["changes"].(bool)}
	switch {
	case r.Changes && e.InterceptPost != nil:
		err = e.InterceptPost(ctx, r.Server)
	case e.Send != nil:
		err = e.Send(ctx, r, send)
	default:
		err = send(ctx)
	}
	if left, ok := errors.AsType[*outside.LeftOutError](err); ok {
		return skippedResponse{left.Door, method + " " + address + " " + hidden(body).Reveal()}, nil
	}
	return response, err
}

// exchange is a request that is ready to be sent.
type exchange struct {
	request *http.Request
	timeout time.Duration
	secrets bool // its body or a header is one
}

func newExchange(ctx context.Context, method, address string, body Value, options map[string]Value) (*exchange, error) {
	request, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(hidden(body).Reveal()))
	if err != nil || request.URL.Host == "" || !slices.Contains([]string{"http", "https"}, request.URL.Scheme) {
		return nil, errors.New("argument 1 (url) must start with http:// or https://")
	}
	x := &exchange{request: request, timeout: options["timeout"].(time.Duration)}
	_, x.secrets = body.(secret.String)
	for name, value := range options["headers"].(map[string]Value) {
		switch value.(type) {
		case string:
		case secret.String:
			x.secrets = true
		default:
			return nil, fmt.Errorf("headers: %s must be a string or a secret, got %s", name, kindOf(value))
		}
		request.Header.Set(name, hidden(value).Reveal())
	}
	return x, nil
}

// send returns the response. Its errors name the server alone, since they are recorded.
func (x *exchange) send(ctx context.Context, client http.Client) (Value, error) {
	ctx, cancel := context.WithTimeout(ctx, x.timeout)
	defer cancel()
	server := x.request.URL.Host
	if x.secrets || client.CheckRedirect == nil {
		client.CheckRedirect = x.redirect
	}
	response, err := client.Do(x.request.WithContext(ctx))
	if err != nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w from %s within %s", outside.ErrNoResponse, server, x.timeout)
		}
		if whole, ok := errors.AsType[*url.Error](err); ok {
			err = whole.Err
		}
		return nil, requestError(server, err)
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxBody+1))
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("%w from %s within %s, except an incomplete one", outside.ErrNoResponse, server, x.timeout)
	case err != nil:
		return nil, requestError(server, err)
	case len(text) > maxBody:
		return nil, fmt.Errorf("the response is larger than %s", size(maxBody))
	}
	headers := map[string]Value{}
	for name := range response.Header {
		headers[name] = response.Header.Get(name)
	}
	return map[string]Value{"status": response.StatusCode, "body": string(text), "headers": headers}, nil
}

// requestError tells a server that does not answer from a mistake, such as an unknown name or a wrong certificate.
func requestError(server string, err error) error {
	_, connectionFailed := errors.AsType[syscall.Errno](err)
	closedEarly := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	lookup, lookupFailed := errors.AsType[*net.DNSError](err)
	if connectionFailed || closedEarly || (lookupFailed && !lookup.IsNotFound) {
		return fmt.Errorf("%w from %s: %w", outside.ErrNoResponse, server, err)
	}
	return fmt.Errorf("request to %s: %w", server, err)
}

// redirect decides whether to follow a server to another place.
func (x *exchange) redirect(next *http.Request, before []*http.Request) error {
	first, method := before[0].URL, before[len(before)-1].Method
	downgraded := next.URL.Scheme != first.Scheme && next.URL.Scheme != "https"
	elsewhere := next.URL.Host != first.Host || downgraded
	leadsToResult := method == http.MethodPost || next.Response.StatusCode == http.StatusSeeOther
	switch {
	case len(before) >= maxRedirects:
		return errors.New("too many redirects")
	case x.secrets && elsewhere:
		return fmt.Errorf("%s redirects to %s://%s, which would receive the request's secrets: if you trust that server, request its URL directly",
			first.Host, next.URL.Scheme, next.URL.Host)
	case next.Method != method && !leadsToResult:
		return http.ErrUseLastResponse // the 200 of a GET would pass for that of a DELETE that never happened
	}
	return nil
}
