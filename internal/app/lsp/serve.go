package lsp

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/creachadair/jrpc2"
	"github.com/creachadair/jrpc2/channel"
	"github.com/creachadair/jrpc2/handler"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/runbooks"
)

// Serve answers an editor until it exits or closes in. site names the files and variables of the site; without files,
// the site is the folder of the file that is edited. It connects to nothing and reads no secrets.
func Serve(ctx context.Context, c *controller.Controller, site controller.Request, in io.Reader, out io.Writer) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s := &languageServer{
		controller: c, site: site, language: runbooks.Language(c.Modules), open: map[string][]byte{}, told: map[string]bool{},
	}
	server := jrpc2.NewServer(handler.Map{
		"initialize":  handler.New(s.initialize),
		"initialized": handler.New(ignore),
		"shutdown":    handler.New(ignore),
		"exit":        handler.New(func(context.Context, *jrpc2.Request) (any, error) { stop(); return nil, nil }), //nolint:nilnil // nobody hears an answer

		"textDocument/didOpen":    handler.New(s.didOpen),
		"textDocument/didChange":  handler.New(s.didChange),
		"textDocument/didSave":    handler.New(s.didSave),
		"textDocument/didClose":   handler.New(s.didClose),
		"textDocument/completion": handler.New(s.completion),
		"textDocument/hover":      handler.New(s.hover),
		"textDocument/definition": handler.New(s.definition),
		"textDocument/formatting": handler.New(s.formatting),
	}, &jrpc2.ServerOptions{AllowPush: true, Concurrency: 1, DisableBuiltin: true, NewContext: func() context.Context { return ctx }})
	s.notify = server.Notify
	server.Start(channel.LSP(in, nopCloser{out}))
	ended := make(chan error, 1)
	go func() { ended <- server.Wait() }() // after exit it still waits for the editor to close its side, which is nobody's affair any more
	select {
	case <-ctx.Done():
		return nil
	case err := <-ended:
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("language server: %w", err)
		}
		return nil
	}
}

// ignore takes messages that need nothing but an answer.
func ignore(context.Context, *jrpc2.Request) (any, error) { return nil, nil } //nolint:nilnil // the protocol's answer

// nopCloser leaves standard output to the process.
type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }
