// Package api calls the API of Proxmox VE over a node's SSH connection. A call is a transport.Command, so it is
// refused while planning unless it is a GET, and is prefetched, batched and traced like any other. Serve sends it
// to pveproxy, or runs pvesh.
package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Call is one request. A parameter with several values is an array.
type Call struct {
	// Method is one of http.MethodGet, MethodPost, MethodPut and MethodDelete.
	Method string
	// Path lies below /api2/json. Join escapes its variable parts.
	Path   string
	Params url.Values
	// Secrets are parameters that must not be shown, logged, or passed as arguments.
	Secrets map[string][]secret.String
	// SecretAnswer keeps the answer out of logs and journals.
	SecretAnswer bool
	// Slow says that the call works without a task, and may take longer than ProxyPatience. It is made with pvesh.
	Slow bool
	// Timeout bounds the call; 0 is transport.DefaultTimeout.
	Timeout time.Duration
}

// Get is the call that reads a path. params may be nil.
func Get(path string, params url.Values) Call {
	return Call{Method: http.MethodGet, Path: path, Params: params}
}

// Join appends escaped segments to a path.
func Join(path string, segments ...string) string {
	for _, s := range segments {
		path += "/" + url.PathEscape(s)
	}
	return path
}

func (c Call) String() string { return c.Method + " " + c.Path }

// Command is the call as a connection runs it. Its Argv is the pvesh form, without the secrets.
func (c Call) Command() transport.Command {
	// pveproxy unescapes a path before it splits it, so %2F and / are the same to it.
	path, err := url.PathUnescape(c.Path)
	if err != nil {
		path = c.Path
	}
	r := &transport.Request{
		Method: c.Method, Path: "/" + strings.TrimPrefix(path, "/"), Params: c.Params, Secrets: c.Secrets,
		SecretAnswer: c.SecretAnswer, Slow: c.Slow,
	}
	return transport.Command{
		Argv: append([]string{"pvesh"}, arguments(r, r.Params)...), Request: r,
		Mutates: c.Method != http.MethodGet, Timeout: c.Timeout,
	}
}

// Answer is the JSON that the call's command returned, or an *Error.
func (c Call) Answer(r transport.Result) (json.RawMessage, error) {
	if r.Exit != 0 {
		message := refusal(c.mask(string(r.Stderr)))
		return nil, &Error{Call: c.String(), Message: cmp.Or(message, fmt.Sprintf("exit %d without a message", r.Exit))}
	}
	out := bytes.TrimSpace(r.Stdout)
	if len(out) == 0 {
		return json.RawMessage("null"), nil
	}
	last := out[bytes.LastIndexByte(out, '\n')+1:]
	if c.Method != http.MethodGet {
		return withoutProgress(last), nil
	}
	return last, nil
}

// mask removes the call's secrets from a text of Proxmox VE, which may quote a value that it refuses.
func (c Call) mask(text string) string {
	if len(c.Secrets) == 0 {
		return text
	}
	var known secret.Redactor
	for _, values := range c.Secrets {
		known.Add(values...)
	}
	return known.Redact(text)
}

// Do makes a call and decodes its answer into answer, which may be nil. It does not wait for a task.
func Do(ctx context.Context, conn transport.Conn, c Call, answer any) error {
	r, err := conn.Run(ctx, c.Command())
	if err != nil {
		return err
	}
	return c.Decode(r, answer)
}

// Decode decodes what the call's command returned into answer, which may be nil.
func (c Call) Decode(r transport.Result, answer any) error {
	data, err := c.Answer(r)
	if err != nil || answer == nil {
		return err
	}
	if err := json.Unmarshal(data, answer); err != nil {
		return c.NotUnderstood(data, err)
	}
	return nil
}

// NotUnderstood is the error for a response that could not be decoded. JSON and the response to a write may contain a
// secret, such as a new token, so the decoder's message takes their place.
func (c Call) NotUnderstood(data []byte, cause error) error {
	line := c.mask(string(data))
	if c.Method != http.MethodGet || strings.Contains(line, `"`) {
		line = cause.Error()
	}
	return unread.Output(c.String(), line)
}

// Error is a call that Proxmox VE has refused.
type Error struct{ Call, Message string }

func (e *Error) Error() string { return e.Call + ": " + e.Message }

// Says reports whether err is a refusal whose message contains one of the texts.
func Says(err error, texts ...string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(e.Message, text) })
}

// Modified reports whether a write was refused because its digest is outdated.
func Modified(err error) bool { return Says(err, "detected modified configuration") }
