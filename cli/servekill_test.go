package cli_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/stretchr/testify/require"
)

const killedServerSite = `
host "app" { address = "198.51.100.31" }
runbook "long" {
  hosts = host.app
  task "pause" "first" { prompt = "Begin?" }
  task "file" "note" {
    path    = "/etc/note"
    content = "noted"
  }
  task "pause" "second" { prompt = "Finish?" }
}
`

// servedSite is a folder in which real processes of pxrun run, with the address of the latest server.
type servedSite struct {
	t               *testing.T
	dir, token, url string
}

func (s *servedSite) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), "pxrun", append([]string{"--state-dir", "state"}, args...)...)
	cmd.Dir, cmd.Stderr = s.dir, os.Stderr
	cmd.Env = []string{"HOME=" + s.dir, "USER=service", "PATH=" + os.Getenv("PATH"), raceEnv + "=" + os.Getenv(raceEnv)}
	return cmd
}

func (s *servedSite) output(args ...string) string {
	s.t.Helper()
	out, err := s.command(args...).Output()
	require.NoError(s.t, err, "%s", out)
	return strings.TrimSpace(string(out))
}

// serve starts a server. kill sends SIGKILL to its whole process group.
func (s *servedSite) serve() (kill func()) {
	cmd := s.command("serve", "-i", "site.hcl", "--lab", "--listen", "127.0.0.1:0", "--no-link")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	kill = sync.OnceFunc(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	})
	s.t.Cleanup(kill)
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(s.t, err)
	s.url = regexp.MustCompile(`http://127\.0\.0\.1:\d+`).FindString(line)
	return kill
}

func askServer[T any](s *servedSite, method, path, body string) (answer T) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+"/api/v1"+path, strings.NewReader(body))
	require.NoError(s.t, err)
	r.Header = http.Header{"Authorization": {"Bearer " + s.token}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(r)
	require.NoError(s.t, err)
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	require.NoError(s.t, err)
	require.Less(s.t, response.StatusCode, 300, "%s", text)
	if len(text) > 0 {
		require.NoError(s.t, json.Unmarshal(text, &answer))
	}
	return answer
}

func pollServer[T any](s *servedSite, path string, done func(T) bool) T {
	s.t.Helper()
	for tick, deadline := time.Tick(50*time.Millisecond), time.Now().Add(time.Minute); ; <-tick {
		answer := askServer[T](s, http.MethodGet, path, "")
		if done(answer) {
			return answer
		}
		require.True(s.t, time.Now().Before(deadline), "%s stays at %+v", path, answer)
	}
}

func (s *servedSite) awaitRun(id, status string) fleet.RunDetail {
	s.t.Helper()
	return pollServer(s, "/runs/"+id, func(r fleet.RunDetail) bool { return r.Status == status })
}

func newServedSite(t *testing.T, site string) (*servedSite, *journal.Store) {
	s := &servedSite{t: t, dir: t.TempDir()}
	store := &journal.Store{Dir: filepath.Join(s.dir, "state")}
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "site.hcl"), []byte(site), 0o600))
	t.Cleanup(func() {
		runs, _ := store.List()
		for _, r := range runs {
			if q, waits := store.Waiting(r.ID); waits {
				_ = syscall.Kill(q.PID, syscall.SIGKILL)
			}
		}
		endLabs(store.Dir)
	})
	s.output("lab", "up", "site.hcl", "--detach")
	s.token = s.output("serve", "token", "create", "ada", "--role", "administer", "-q")
	return s, store
}

func TestScenarioRunOutlivesItsKilledServer(t *testing.T) {
	t.Parallel()
	s, store := newServedSite(t, killedServerSite)
	kill := s.serve()
	plan := "/plans/" + askServer[fleet.Plan](s, http.MethodPost, "/plans", `{"site":"site"}`).ID
	settled := func(p fleet.Plan) bool { return !p.State.Busy() }
	pollServer(s, plan, settled)
	askServer[any](s, http.MethodPost, plan+"/apply", "{}")
	id := pollServer(s, plan, settled).Run
	first := s.awaitRun(id, "waiting").Question.ID
	kill()

	// The run makes its change while there is no server.
	s.output("approve", id)
	var second journal.Question
	require.Eventually(t, func() (waits bool) {
		second, waits = store.Waiting(id)
		return waits && second.ID() != first
	}, time.Minute, 50*time.Millisecond)
	require.Contains(t, s.output("exec", "-i", "site.hcl", "app", "--lab", "--", "cat /etc/note"), "noted")
	s.serve()
	require.Equal(t, second.ID(), askServer[fleet.RunPage](s, http.MethodGet, "/runs", "").Runs[0].Question.ID)

	// If the run dies too, the new server resumes it without waiting for its lease.
	require.NoError(t, syscall.Kill(second.PID, syscall.SIGKILL))
	s.awaitRun(id, "interrupted")
	askServer[any](s, http.MethodPost, "/runs/"+id+"/resume", "{}")
	answered := ""
	run := pollServer(s, "/runs/"+id, func(r fleet.RunDetail) bool {
		if r.Question != nil && r.Question.ID != answered {
			answered = r.Question.ID
			askServer[any](s, http.MethodPost, "/runs/"+id+"/answer", `{"approve":true,"question":`+strconv.Quote(answered)+`}`)
		}
		return r.State == journal.Over
	})
	require.Contains(t, []string{"ok", "changed"}, run.Status, run.Reason)
	require.Regexp(t, `^ada via service@\S+, resumed by ada via `, run.By)
}

func TestScenarioServerRunsSchedulesWithoutATimer(t *testing.T) {
	t.Parallel()
	s, _ := newServedSite(t, fmt.Sprintf(`
host "app" { address = "198.51.100.31" }
runbook "visit" {
  hosts = host.app
  task "command" "note" { run = "echo visit >>/root/visits" }
}
schedule "hourly" {
  runbook  = runbook.visit
  cron     = "%d * * * *"
  timezone = "UTC"
}`, time.Now().UTC().Minute()))
	s.serve()
	pollServer(s, "/runs?schedule=hourly&status=changed", func(p fleet.RunPage) bool { return p.Total == 1 })
	board := func(text string) func() bool {
		return func() bool { return strings.Contains(s.output("schedule", "list", "-i", "site.hcl", "--lab"), text) }
	}
	require.Eventually(t, board("changed"), time.Minute, 100*time.Millisecond)
	askServer[any](s, http.MethodPost, "/sites/site/schedules/hourly/start", "{}")
	require.Eventually(t, board("changed, started by ada via service@"), time.Minute, 100*time.Millisecond)
}
