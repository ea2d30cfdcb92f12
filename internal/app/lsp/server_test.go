package lsp

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/creachadair/jrpc2"
	"github.com/creachadair/jrpc2/channel"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

// editorSession is an editor that has started pxrun lsp.
type editorSession struct {
	*testing.T
	client   *jrpc2.Client
	problems chan publishParams
	heard    map[string][][]diagnostic // by file, in their order: the client may mix up what the server says of several
	folder   string
	ended    chan error
}

func startEditor(t *testing.T, files map[string]string, siteFiles ...string) *editorSession {
	t.Helper()
	e := &editorSession{T: t, problems: make(chan publishParams, 100), heard: map[string][][]diagnostic{}, folder: t.TempDir(), ended: make(chan error, 1)}
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(e.folder, name), []byte(text), 0o600))
	}
	toServer, fromClient := io.Pipe()
	toClient, fromServer := io.Pipe()
	c := &controller.Controller{Modules: module.NewRegistry(modules.All()...), Now: time.Now}
	var site controller.Request
	for _, name := range siteFiles {
		site.Files = append(site.Files, filepath.Join(e.folder, name))
	}
	go func() {
		err := Serve(context.Background(), c, site, toServer, fromServer)
		_, _ = fromServer.Close(), toServer.Close() // as the end of a process does
		e.ended <- err
	}()
	e.client = jrpc2.NewClient(channel.LSP(toClient, fromClient), &jrpc2.ClientOptions{OnNotify: func(r *jrpc2.Request) {
		var p publishParams
		if r.UnmarshalParams(&p) == nil {
			e.problems <- p
		}
	}})
	t.Cleanup(func() { _ = e.client.Close() })
	var answer struct {
		Capabilities map[string]any `json:"capabilities"`
	}
	require.NoError(t, e.client.CallResult(t.Context(), "initialize", map[string]any{"processId": 1, "rootUri": nil, "capabilities": map[string]any{}}, &answer))
	require.Equal(t, true, answer.Capabilities["hoverProvider"])
	require.NoError(t, e.client.Notify(t.Context(), "initialized", map[string]any{}))
	return e
}

func (e *editorSession) uri(name string) string { return uriOf(filepath.Join(e.folder, name)) }

// until waits for what the server says next of a file.
func (e *editorSession) until(name string) []diagnostic {
	e.Helper()
	uri, limit := e.uri(name), time.After(time.Minute)
	for len(e.heard[uri]) == 0 {
		select {
		case p := <-e.problems:
			e.heard[p.URI] = append(e.heard[p.URI], p.Diagnostics)
		case <-limit:
			require.Fail(e, "the server says nothing of "+name)
		}
	}
	next := e.heard[uri][0]
	e.heard[uri] = e.heard[uri][1:]
	return next
}

func (e *editorSession) open(name, text string) {
	e.Helper()
	require.NoError(e, e.client.Notify(context.Background(), "textDocument/didOpen", map[string]any{
		"textDocument": map[string]any{"uri": e.uri(name), "languageId": "hcl", "version": 1, "text": text},
	}))
}

func (e *editorSession) ask(method, name string, line, character int, answer any) {
	e.Helper()
	require.NoError(e, e.client.CallResult(context.Background(), method, map[string]any{
		"textDocument": map[string]any{"uri": e.uri(name)}, "position": position{line, character},
	}, answer))
}

const oneHost = "host \"web1\" { address = \"198.51.100.71\" }\n"

func TestEditorsHearOfProblemsAsTheyAreTyped(t *testing.T) {
	e := startEditor(t, map[string]string{"site.hcl": oneHost, "run.hcl": ""})
	e.open("run.hcl", "runbook \"all\" {\n  hosts = host.web1\n  task \"gate\" \"🌍\" { scrip = \"x\" }\n}\n")
	problems := e.until("run.hcl")
	require.NotEmpty(t, problems)
	found := false
	for _, p := range problems {
		if p.Range.Start == (position{2, 21}) { // the globe is two units
			found = true
			require.Equal(t, 1, p.Severity)
			require.Contains(t, p.Message, `Did you mean "script"?`)
		}
	}
	require.True(t, found, "%+v", problems)

	require.NoError(t, e.client.Notify(t.Context(), "textDocument/didChange", map[string]any{
		"textDocument":   map[string]any{"uri": e.uri("run.hcl"), "version": 2},
		"contentChanges": []any{map[string]any{"text": "runbook \"all\" {\n  hosts = host.web1\n  task \"gate\" \"g\" { script = \"pxrun:zfs_health\" }\n}\n"}},
	}))
	require.Empty(t, e.until("run.hcl"))

	// What another file breaks is told there.
	e.open("site.hcl", "host \"web2\" { address = \"198.51.100.71\" }\n")
	require.Contains(t, e.until("run.hcl")[0].Message, "web1")
	require.Empty(t, e.until("site.hcl"))
	require.NoError(t, e.client.Notify(t.Context(), "textDocument/didClose", map[string]any{"textDocument": map[string]any{"uri": e.uri("site.hcl")}}))
	require.Empty(t, e.until("run.hcl"), "the file as it was saved is right")

	require.NoError(t, e.client.CallResult(t.Context(), "shutdown", nil, new(json.RawMessage)))
	require.NoError(t, e.client.Notify(t.Context(), "exit", nil))
	require.NoError(t, <-e.ended)
}

func TestEditorsCompleteExplainAndFormat(t *testing.T) {
	e := startEditor(t, map[string]string{"site.hcl": oneHost}, "site.hcl")
	e.open("run.hcl", "runbook \"all\" {\nhosts = host.w\n  task \"gate\" \"g\" {\n    wit\n  }\n}\n")
	var items []completionItem
	e.ask("textDocument/completion", "run.hcl", 1, 14, &items)
	require.Len(t, items, 1)
	require.Equal(t, textEdit{span{position{1, 8}, position{1, 14}}, "host.web1"}, items[0].TextEdit)
	e.ask("textDocument/completion", "run.hcl", 3, 7, &items)
	require.Len(t, items, 1)
	require.Equal(t, `within = "$0"`, items[0].TextEdit.NewText)
	require.Contains(t, items[0].Documentation.Value, "How long pxrun keeps repeating")

	var hover *hoverResult
	e.ask("textDocument/hover", "run.hcl", 2, 10, &hover)
	require.Contains(t, hover.Contents.Value, "Run a Lua check that decides whether the run may continue")
	hover = nil
	e.ask("textDocument/hover", "run.hcl", 5, 0, &hover)
	require.Nil(t, hover)

	var edits []textEdit
	e.ask("textDocument/formatting", "run.hcl", 0, 0, &edits)
	require.Empty(t, edits, "a file with errors stays as it is")
	e.open("run.hcl", "runbook \"all\" {\nhosts = host.web1\n}\n")
	e.ask("textDocument/formatting", "run.hcl", 0, 0, &edits)
	require.Equal(t, []textEdit{{span{End: position{3, 0}}, "runbook \"all\" {\n  hosts = host.web1\n}\n"}}, edits)
	require.Error(t, e.client.CallResult(t.Context(), "textDocument/hover", map[string]any{"textDocument": map[string]any{"uri": "untitled:1"}}, &hover))

	// An editor that just goes away ends the server.
	_ = e.client.Close()
	require.NoError(t, <-e.ended)
}

func TestEditorsKnowTheSitesOwnModulesAndFilesThatAreNotSavedYet(t *testing.T) {
	e := startEditor(t, map[string]string{
		"site.hcl":  oneHost + "module \"greet\" { source = \"greet.lua\" }\n",
		"greet.lua": `return {summary = "Greet", args = {words = {doc = "What is said."}}, plan = function() end, apply = function() end}`,
	})
	e.open("new.hcl", "runbook \"all\" {\n  hosts = host.web1\n  task \"greet\" \"g\" {\n    wor\n  }\n}\n")
	require.NotEmpty(t, e.until("new.hcl"), "the file is nowhere but in the editor")
	var items []completionItem
	e.ask("textDocument/completion", "new.hcl", 3, 7, &items)
	require.Len(t, items, 1)
	require.Equal(t, "words", items[0].Label)
	var place *location
	e.ask("textDocument/definition", "new.hcl", 2, 10, &place)
	require.Equal(t, &location{URI: e.uri("greet.lua")}, place)
	e.ask("textDocument/definition", "new.hcl", 1, 16, &place)
	require.Equal(t, &location{e.uri("site.hcl"), span{position{0, 5}, position{0, 11}}}, place)
	e.ask("textDocument/definition", "site.hcl", 1, 30, &place)
	require.Equal(t, &location{URI: e.uri("greet.lua")}, place, "the source of a module is a file")
	place = nil
	e.ask("textDocument/definition", "new.hcl", 0, 1, &place)
	require.Nil(t, place)
	e.open("new.hcl", "runbook \"all\" {\n  hosts = host.web1\n  task \"gre\" \"g\" {\n    words = \"hello\"\n  }\n}\n")
	e.ask("textDocument/completion", "new.hcl", 2, 11, &items)
	require.Len(t, items, 1)
	require.Equal(t, "greet", items[0].Label)
}

func TestEditorsDoNotOfferTheArgumentsOfAHiddenModule(t *testing.T) {
	const task = "runbook \"all\" {\n  hosts = host.web1\n  task \"user\" \"u\" {\n    ema\n  }\n}\n"
	for own, offers := range map[string]int{"": 1, "runbook \"user\" { hosts = host.web1 }\n": 0} {
		e := startEditor(t, map[string]string{"site.hcl": oneHost + own})
		e.open("new.hcl", task)
		require.NotEmpty(t, e.until("new.hcl"))
		var items []completionItem
		e.ask("textDocument/completion", "new.hcl", 3, 7, &items)
		require.Len(t, items, offers, own)
	}
}

func TestMistakesInModulesAreToldAtTheirBlock(t *testing.T) {
	e := startEditor(t, map[string]string{"site.hcl": oneHost, "greet.lua": "return {\n  sumary = 'Greet',\n}"})
	e.open("site.hcl", oneHost+"module \"greet\" { source = \"greet.lua\" }\n")
	problems := e.until("site.hcl")
	require.NotEmpty(t, problems)
	require.Equal(t, span{position{1, 0}, position{1, 14}}, problems[0].Range)
	require.Contains(t, problems[len(problems)-1].Message, `greet.lua:2: "sumary" is not an argument here`)

	mended := `return {summary = "Greet", plan = function() end, apply = function() end}`
	require.NoError(t, os.WriteFile(filepath.Join(e.folder, "greet.lua"), []byte(mended), 0o600))
	require.NoError(t, e.client.Notify(t.Context(), "textDocument/didSave", map[string]any{"textDocument": map[string]any{"uri": e.uri("site.hcl")}}))
	require.Empty(t, e.until("site.hcl"))
}

func TestPositionsCountInUnitsOfUTF16(t *testing.T) {
	text := []byte("a = \"🌍é\"\n\nb")
	for offset, want := range map[int]position{0: {0, 0}, 5: {0, 5}, 9: {0, 7}, 11: {0, 8}, 13: {1, 0}, 14: {2, 0}, 15: {2, 1}} {
		require.Equal(t, want, positionOf(text, offset))
		require.Equal(t, offset, offsetOf(text, want))
	}
	require.Equal(t, 12, offsetOf(text, position{0, 99}), "beyond the end of a line is its end")
	require.Equal(t, len(text), offsetOf(text, position{9, 9}))
}

func TestLuaFilesAreCheckedAsLua(t *testing.T) {
	e := startEditor(t, map[string]string{"site.hcl": oneHost})
	e.open("gate.lua", "local x = 1\nx = = 2\n")
	problems := e.until("gate.lua")
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Message, "Lua syntax error")
	require.Equal(t, 1, problems[0].Range.Start.Line)
	e.open("gate.lua", "pass('ok')\n")
	require.Empty(t, e.until("gate.lua"))
}
