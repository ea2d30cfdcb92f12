package cli

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/creachadair/jrpc2"
	"github.com/creachadair/jrpc2/channel"
	"github.com/stretchr/testify/require"
)

func TestTheLanguageServerChecksTheSiteThatTheFlagsName(t *testing.T) {
	site, edited := filepath.Join(t.TempDir(), "site.hcl"), filepath.Join(t.TempDir(), "run.hcl")
	require.NoError(t, os.WriteFile(site, []byte(`host "web1" { address = "198.51.100.71" }`), 0o600))
	s, _, _ := quietStreams(t)
	toServer, fromClient := io.Pipe()
	toClient, fromServer := io.Pipe()
	s.In, s.Out = toServer, fromServer
	ended := make(chan int, 1)
	go func() {
		defer fromServer.Close()
		ended <- Main([]string{"lsp", "-i", site}, s)
	}()
	client := jrpc2.NewClient(channel.LSP(toClient, fromClient), nil)
	at := map[string]any{
		"textDocument": map[string]any{"uri": "file://" + edited, "text": "runbook \"all\" {\nhosts = host.web1\n}\n"},
		"position":     map[string]any{"line": 1, "character": 14},
	}
	require.NoError(t, client.Notify(t.Context(), "textDocument/didOpen", at))
	var declared struct{ URI string }
	require.NoError(t, client.CallResult(t.Context(), "textDocument/definition", at, &declared))
	require.Equal(t, "file://"+site, declared.URI)
	_ = client.Close()
	require.Equal(t, exitOK, <-ended)
}
