package cli

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

// outsideWorld is a site in the working directory, and a server that notes what reaches it.
type outsideWorld struct {
	t   *testing.T
	mu  sync.Mutex
	got []string
}

// newOutsideWorld writes the files, with the server's address for URL.
func newOutsideWorld(t *testing.T, files map[string]string) *outsideWorld {
	w := &outsideWorld{t: t}
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		w.note(r.Method)
		io.WriteString(out, `{"id": "7"}`)
	}))
	t.Cleanup(server.Close)
	t.Chdir(t.TempDir())
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, []byte(strings.ReplaceAll(text, "URL", `"`+server.URL+`/T0KEN"`)), 0o600))
	}
	return w
}

func (w *outsideWorld) note(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.got = append(w.got, what)
}

// run returns the output of a command, and what has reached the outside. It has a terminal if something is typed.
func (w *outsideWorld) run(code int, typed, command string) (output, got string) {
	w.t.Helper()
	s, out, errs := quietStreams(w.t, "CHAT=to://chat")
	s.In, s.InTerminal = strings.NewReader(typed), typed != ""
	s.Send = func(context.Context, secret.String, string, string) error {
		w.note("message")
		return nil
	}
	require.Equal(w.t, code, Main(strings.Fields(command+" -i site.hcl"), s), "%s%s", out, errs)
	output = out.String() + errs.String()
	require.NotContains(w.t, output, "T0KEN")
	w.mu.Lock()
	defer w.mu.Unlock()
	got, w.got = strings.Join(w.got, " "), nil
	return output, got
}

func TestARequestOfALuaRunbookIsAChange(t *testing.T) {
	w := newOutsideWorld(t, map[string]string{
		"site.hcl": `host "unused" { address = "127.0.0.1" }`,
		"r.lua":    `http.get(URL) http.delete(URL)`,
	})
	for _, c := range []struct {
		flags, typed, got, says string
		code                    int
	}{
		{flags: "--check", got: "GET", says: "send a DELETE request", code: exitChanges},
		{typed: "n\n", got: "GET", says: "not approved", code: exitFailed},
		{typed: "y\n", got: "GET DELETE", says: "Done. 1 change outside the hosts."},
		{got: "GET", says: "no terminal to ask for approval", code: exitFailed},
		{flags: "--auto-approve --json", got: "GET DELETE", says: `"sent":[{"step":"r.lua/delete","kind":"request"`},
	} {
		out, got := w.run(c.code, c.typed, "run r.lua --http "+c.flags)
		require.Equal(t, c.got, got, out)
		require.Contains(t, out, c.says)
	}
}

const sendingSite = `
secret "chat" { env = "CHAT" }
notify "chat" {
  url = secret.chat
  on  = ["done"]
}
module "enrol" {}
cluster "a" {
  node "pve1" { address = "192.0.2.11" }
}
runbook "r" {
  cluster = cluster.a
  task "gate" "asks" {
    script = "asks.lua"
    http   = true
  }
  task "gate" "posts" {
    script = "posts.lua"
    http   = true
  }
  task "lua" "hook" {
    script = "hook.lua"
    http   = true
  }
  task "enrol" "node" {}
}
`

func sendingFiles() map[string]string {
	return map[string]string{
		"site.hcl":  sendingSite,
		"asks.lua":  `if json.decode(http.get(URL).body).id == "7" then pass() end`,
		"posts.lua": `if http.post(URL, "").body ~= "" then pass() end retry("not yet")`,
		"hook.lua":  "local r = http.put(URL, '')\nself:write('/tmp/id', json.decode(r.body).id)",
		"modules/enrol.lua": `return {
			summary = "Enrol a node", http = true,
			plan = function(host) if not host:read("/tmp/enrolled") then return {summary = "enrol"} end end,
			apply = function(host) host:write("/tmp/enrolled", http.patch(URL, "").body) end,
			verify = function(host) return host:read("/tmp/enrolled") end,
		}`,
	}
}

func TestScenarioTheLabChangesNoServerElsewhere(t *testing.T) {
	files := sendingFiles()
	files["r.lua"] = `http.get(URL) http.delete(URL) print(http.post(URL, "").body)`
	for name, text := range files { // This address would reach the same server, but does not count as loopback.
		files[name] = regexp.MustCompile(`(post|put|patch|delete)\(URL`).ReplaceAllString(text, `$1(((URL):gsub("127.0.0.1", "0.0.0.0"))`)
	}
	w := newOutsideWorld(t, files)
	for command, skipped := range map[string][]string{
		"apply r":          {"POST", "PUT", "PATCH", "hook.lua from line 2", "the check that the change took effect"},
		"run r.lua --http": {"DELETE", "POST", "r.lua from line 1"},
	} {
		out, got := w.run(exitOK, "", command+" --lab --auto-approve")
		require.Regexp(t, `^GET( GET| message)*$`, got)
		_, list, _ := strings.Cut(out, "Skipped, because")
		for _, what := range skipped {
			require.Contains(t, list, what, out)
		}
	}
}

func TestScenarioARehearsalLeavesOutWhatARunSends(t *testing.T) {
	w := newOutsideWorld(t, sendingFiles())
	out, got := w.run(exitOK, "", "plan r --lab")
	require.Equal(t, "GET", got)
	require.Equal(t, 4, strings.Count(out, "may send HTTP requests"), out)

	out, got = w.run(exitOK, "", "apply r --lab --auto-approve")
	require.Equal(t, "GET GET POST PUT PATCH message", got)
	require.Contains(t, out, "3 changes outside the hosts")

	for flags, heading := range map[string]string{"": "Skipped, because", "-q": "Skipped, because", "--json": `"left_out"`} {
		out, got = w.run(exitOK, "", "rehearse r --lab "+flags)
		require.Empty(t, got)
		_, list, _ := strings.Cut(out, heading)
		for _, what := range []string{"chat", "GET", "POST", "PUT", "PATCH", "asks.lua", "hook.lua from line 2", "the check that the change took effect"} {
			require.Contains(t, list, what, out)
		}
	}
}
