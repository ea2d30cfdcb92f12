package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSomebodyIsTold runs a site with a webhook: a run that fails, what is left of it, and its resume.
func TestSomebodyIsTold(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var told []string
	title := regexp.MustCompile(`"title":"([^"]*)"`)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		told = append(told, title.FindStringSubmatch(string(text))[1])
	}))
	t.Cleanup(server.Close)
	since := func() []string {
		mu.Lock()
		defer mu.Unlock()
		out := told
		told = nil
		return out
	}

	folder := t.TempDir()
	site := filepath.Join(folder, "site.hcl")
	require.NoError(t, os.WriteFile(filepath.Join(folder, "hook"), []byte("generic+"+server.URL+"/hook?template=json\n"), 0o600))
	require.NoError(t, os.WriteFile(site, []byte(`
host "a" { address = "198.51.100.91" }
secret "hook" { file = "hook" }
notify "team" {
  url = secret.hook
  on  = ["started", "failed", "done", "recovered"]
}
runbook "work" {
  hosts = host.a
  task "command" "work" { run = "test -e /root/ready" }
}
`), 0o600))
	p := process{t: t, state: filepath.Join(folder, "state")}
	p.must("lab", "up", site, "--detach", "-q")
	defer p.run("lab", "down", site)

	out, code := p.run("apply", site, "--lab", "--auto-approve")
	require.NotZero(t, code, out)
	require.NotContains(t, out, server.URL)
	require.Equal(t, []string{"[lab] pxrun: work started", "[lab] pxrun: work failed at a; fix the cause, then resume"}, since(), out)

	p.must("exec", "-q", "-i", site, "all", "--lab", "--", "touch /root/ready")
	out = p.must("resume", "--auto-approve")
	require.Equal(t, []string{"[lab] pxrun: work started", "[lab] pxrun: work works again: 1 change on a"}, since(), out)

	// Who does not answer holds nothing up.
	server.Close()
	out = p.must("apply", site, "--lab", "--auto-approve")
	require.Contains(t, out, `notify "team": the message (started) was not sent`)
	require.NotContains(t, out, server.URL)

	// Who only looks needs no address; who runs something does.
	require.NoError(t, os.Remove(filepath.Join(folder, "hook")))
	p.must("exec", "-q", "-i", site, "all", "--lab", "--", "true")
	out, code = p.run("apply", site, "--lab", "--auto-approve")
	require.Equal(t, 3, code, out)
}
