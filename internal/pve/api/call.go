// Package api calls the API of Proxmox VE over a node's SSH connection. A call is a transport.Command, so it is
// refused while planning unless it is a GET, and is prefetched, batched and traced like any other.
package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/secret"
	"github.com/pxrun/pxrun/internal/transport"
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

var verbs = map[string]string{
	http.MethodGet: "get", http.MethodPost: "create", http.MethodPut: "set", http.MethodDelete: "delete",
}

// Command is the call as a connection runs it.
func (c Call) Command() transport.Command {
	path, err := url.PathUnescape(c.Path)
	if err != nil {
		path = c.Path
	}
	argv := []string{"pvesh", verbs[c.Method], path}
	for _, name := range slices.Sorted(maps.Keys(c.Params)) {
		for _, value := range c.Params[name] {
			argv = append(argv, "--"+name, value)
		}
	}
	argv = append(argv, "--output-format", "json")
	return transport.Command{Argv: argv, Mutates: c.Method != http.MethodGet, Timeout: c.Timeout}
}

// Answer is the JSON that the call's command returned, or an *Error.
func (c Call) Answer(r transport.Result) (json.RawMessage, error) {
	if r.Exit != 0 {
		message, _, _ := strings.Cut(string(r.Stderr), "\npvesh ")
		return nil, &Error{Call: c.String(), Message: strings.Join(strings.Fields(message), " ")}
	}
	out := bytes.TrimSpace(r.Stdout)
	if len(out) == 0 {
		return json.RawMessage("null"), nil
	}
	return out[bytes.LastIndexByte(out, '\n')+1:], nil
}

// Do makes a call and decodes its answer into answer, which may be nil.
func Do(ctx context.Context, conn transport.Conn, c Call, answer any) error {
	if len(c.Secrets) > 0 {
		return fmt.Errorf("%s: pvesh would take a secret as an argument", c)
	}
	r, err := conn.Run(ctx, c.Command())
	if err != nil {
		return err
	}
	data, err := c.Answer(r)
	if err != nil || answer == nil {
		return err
	}
	if err := json.Unmarshal(data, answer); err != nil {
		return fmt.Errorf("%s: unexpected answer: %w", c, err)
	}
	return nil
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
