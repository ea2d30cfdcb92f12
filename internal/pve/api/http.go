package api

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// requestLimit is the length of parameters that fits one TLS record of 16 KiB with the headers. On Debian 13, checking
// the ticket leaves an error in OpenSSL's queue, and pveproxy hangs up if it then has to wait for the rest of a request.
const requestLimit = 12 << 10

func oversized(r *transport.Request) bool { return len(r.Reveal().Encode()) > requestLimit }

func hasBody(r *transport.Request) bool {
	return r.Method == http.MethodPost || r.Method == http.MethodPut
}

// sendable reports whether a request suits pveproxy. It writes every query to its access log, and unlike pvesh it does
// not decode a path as UTF-8.
func sendable(r *transport.Request) bool {
	ascii := !strings.ContainsFunc(r.Path, func(c rune) bool { return c > unicode.MaxASCII })
	return ascii && !r.Slow && !oversized(r) && (hasBody(r) || len(r.Secrets) == 0)
}

// response is an answer of pveproxy.
type response struct {
	status int
	reason string
	body   []byte
	text   bool // a download, not JSON
	closes bool
}

// newRequest encodes parameters as a form. pveproxy makes an array of a repeated key, and one of a single value where
// the schema asks for it.
func newRequest(ctx context.Context, s *session, r *transport.Request) (*http.Request, error) {
	address := url.URL{Scheme: "https", Host: fmt.Sprint("127.0.0.1:", proxyPort), Path: "/api2/json" + r.Path}
	form, body := r.Reveal().Encode(), io.Reader(nil)
	if hasBody(r) {
		body = strings.NewReader(form)
	} else {
		address.RawQuery = form
	}
	request, err := http.NewRequestWithContext(ctx, r.Method, address.String(), body)
	if err != nil {
		return nil, errors.New("the path is not valid") // err would quote the query
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	request.Header.Set("User-Agent", "pxrun")
	request.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(s.ticket.Reveal()))
	request.Header.Set("CSRFPreventionToken", s.csrf.Reveal())
	return request, nil
}

func roundTrip(ctx context.Context, t *tunnel, s *session, r *transport.Request) (*response, error) {
	request, err := newRequest(ctx, s, r)
	if err != nil {
		return nil, err
	}
	var whole bytes.Buffer // one record: see requestLimit
	if err := request.Write(&whole); err != nil {
		return nil, err
	}
	if _, err := t.tls.Write(whole.Bytes()); err != nil {
		return nil, err
	}
	if t.stirs != nil {
		<-t.stirs
	}
	answer, err := http.ReadResponse(t.in, request) //nolint:bodyclose // Close would read on; the caller closes the tunnel
	if err != nil {
		return nil, err
	}
	_, reason, _ := strings.Cut(answer.Status, " ")
	a := &response{
		status: answer.StatusCode, reason: reason, closes: answer.Close,
		text: strings.HasPrefix(answer.Header.Get("Content-Type"), "text/plain"),
	}
	if a.status == http.StatusUnauthorized || a.status >= statusNoDaemon {
		a.closes = true
		return a, nil
	}
	body := io.Reader(answer.Body)
	if answer.Header.Get("Content-Encoding") == "gzip" { // downloads are, unasked
		if body, err = gzip.NewReader(body); err != nil {
			return nil, err
		}
	}
	if a.body, err = io.ReadAll(io.LimitReader(body, transport.AnswerLimit+1)); err != nil {
		return nil, err
	}
	if len(a.body) > transport.AnswerLimit {
		return nil, fmt.Errorf("the response is longer than %d MiB", transport.AnswerLimit>>20)
	}
	return a, nil
}

// result is the response as pvesh would have printed it.
func (a *response) result(r *transport.Request) (transport.Result, error) {
	var body struct {
		Data    any
		Message string
		Errors  map[string]any
	}
	decoder := json.NewDecoder(bytes.NewReader(a.body))
	decoder.UseNumber()
	err := decoder.Decode(&body)
	switch {
	case a.status != http.StatusOK: // older versions have the message in the status line only
		message := cmp.Or(strings.TrimSpace(body.Message), a.reason)
		return transport.Result{Exit: 255, Stderr: failure(r, a.status, message, body.Errors)}, nil
	case a.text:
		body.Data = string(a.body)
	case err != nil:
		return transport.Result{}, fmt.Errorf("the response from pveproxy is not valid JSON: %w", err)
	case body.Data == nil:
		return transport.Result{}, nil
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out) // sorts the keys, as pvesh does
	encoder.SetEscapeHTML(false)
	err = encoder.Encode(body.Data)
	return transport.Result{Stdout: out.Bytes()}, err
}

func failure(r *transport.Request, status int, message string, parameters map[string]any) []byte {
	var text []byte
	switch {
	case status == http.StatusNotImplemented && strings.HasPrefix(message, "Method '"):
		return fmt.Appendf(nil, "No '%s' handler defined for '%s'\n", verbs[r.Method], r.Path)
	case status != http.StatusInternalServerError:
		text = fmt.Appendf(text, "%d ", status)
	}
	text = fmt.Appendln(text, message)
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		text = fmt.Appendf(text, "%s: %v\n", name, parameters[name])
	}
	return text
}
