package webhook

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

const (
	mainBranch = "refs/heads/main"
	siteFormat = `
cluster "prod" {
  node "pve1" { address = "192.0.2.11" }
}
runbook "hello" {
  cluster = cluster.prod
  task "file" "greeting" {
    %s
  }
}
`
)

func greeting(text string) string { return fmt.Sprintf("path = \"/etc/greeting\"\ncontent = %q", text) }

// followedBy is a greeting and a second file task.
func followedBy(task string) string {
	return greeting("second") + "\n}\ntask \"file\" \"next\" {\n" + task
}

// world is a real repository with the sites north and south, its checkout, and a simulated node. North has the hook.
type world struct {
	*fleettest.World
	t             *testing.T
	cfg           Config
	receiver      *Receiver
	origin, sites string
	whilePlanning atomic.Pointer[func()]
	messages      atomic.Int32
}

func inWorld(t *testing.T, action string, test func(*testing.T, *world)) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	synctest.Test(t, func(t *testing.T) {
		w, dir := &world{t: t, origin: t.TempDir()}, t.TempDir()
		hook := Hook{Site: "north", Action: action, Runbook: "hello", SecretFile: filepath.Join(dir, "secret")}
		w.cfg = Config{Hooks: []Hook{hook}, Dir: dir, Audit: must(access.OpenAudit(dir)), Environ: []string{"PATH=" + os.Getenv("PATH")}}
		w.write(hook.SecretFile, testSecret)
		w.git(w.origin, "init", "-b", "main")
		w.write(filepath.Join(w.origin, "south", "site.hcl"), "")
		w.commit(greeting("first"))
		w.World = fleettest.New(t, fleettest.Hosts(labkit.New(t, 1, nil).Conn), w.configure)
		w.cfg.Fleet = w.Fleet
		w.open()
		test(t, w)
	})
}

func (w *world) configure(cfg *fleet.Config) {
	w.sites = cfg.Sites.Files[0]
	require.NoError(w.t, os.RemoveAll(w.sites))
	w.git(w.origin, "clone", ".", w.sites)
	cfg.Controller.InTest = false
	cfg.Controller.Environ = append(cfg.Controller.Environ, "HOOK=logger://")
	cfg.Controller.Send = func(context.Context, secret.String, string, string) error {
		w.messages.Add(1)
		return nil
	}
	connect := cfg.Controller.Connect
	cfg.Controller.Connect = func(ctx context.Context, doc *runbooks.Document, r controller.Request, warn func(string)) (controller.Network, error) {
		if meanwhile := w.whilePlanning.Load(); meanwhile != nil && r.Runbook == "hello" {
			(*meanwhile)()
		}
		return connect(ctx, doc, r, warn)
	}
}

func (w *world) open() {
	w.receiver = must(Open(w.t.Context(), w.cfg))
	w.t.Cleanup(w.receiver.Close)
}

func (w *world) write(file, text string) {
	require.NoError(w.t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(w.t, os.WriteFile(file, []byte(text), 0o600))
}

func (w *world) git(dir string, args ...string) string {
	c := checkout{root: dir, environ: w.cfg.Environ}
	return must(c.git(w.t.Context(), append([]string{"-c", "user.name=ada", "-c", "user.email=ada@example.org"}, args...)...))
}

func (w *world) commit(task string) string {
	w.write(filepath.Join(w.origin, "north", "site.hcl"), fmt.Sprintf(siteFormat, task))
	w.git(w.origin, "add", ".")
	w.git(w.origin, "commit", "-m", "change")
	return w.git(w.origin, "rev-parse", "HEAD")
}

func (w *world) head() string { return w.git(w.sites, "rev-parse", "HEAD") }

func (w *world) send(commit string) string {
	return must(w.receiver.Receive("north", Push{mainBranch, commit})).Result
}

func (w *world) expect(commit string, state State, reason string) Delivery {
	w.t.Helper()
	<-time.After(3 * time.Second)
	all := w.receiver.List()[0].Deliveries
	d := all[slices.IndexFunc(all, func(d Delivery) bool { return d.Commit == commit })]
	require.Equal(w.t, state, d.State, d.Reason)
	require.Contains(w.t, d.Reason, reason)
	return d
}

func (w *world) push(commit string, state State, reason string) Delivery {
	w.t.Helper()
	require.Equal(w.t, "queued", w.send(commit))
	return w.expect(commit, state, reason)
}

func TestABurstWaitsForARunAndIsAppliedOnce(t *testing.T) {
	inWorld(t, ActionApply, func(t *testing.T, w *world) {
		run := w.Begin(func(m *journal.Meta) { m.Files = []string{filepath.Join(w.sites, "south")} })
		before, older, newer := w.head(), w.commit(greeting("older")), w.commit(greeting("newer"))
		w.push(newer, Pending, "of site south is in progress")
		w.send(older)
		w.receiver.Close()
		assert.Equal(t, before, w.head())

		w.open()
		run.End(event.OK)
		d := w.expect(newer, Started, "")
		w.expect(older, Superseded, newer[:12])
		assert.Equal(t, newer, w.head())
		assert.Contains(t, must(w.Fleet.Run(d.Run)).By, "webhook "+newer[:12])
		assert.Equal(t, d.Run, must(w.cfg.Audit.Recent(1))[0].Details["run"])

		w.receiver.Close()
		w.open()
		assert.Equal(t, "duplicate", w.send(newer))
		assert.Len(t, w.Orders(), 1)
	})
}

func TestScenarioPushesThatMustNotBeApplied(t *testing.T) {
	for name, story := range map[string]func(*testing.T, *world){
		"an old push does not deploy a newer commit": func(t *testing.T, w *world) {
			old := w.head()
			w.commit(greeting("not reported"))
			w.push(old, Superseded, "moved on")
			w.push(strings.Repeat("a", 40), Failed, "not in refs/remotes/origin/main")
			assert.Equal(t, old, w.head())
		},
		"local work": func(_ *testing.T, w *world) {
			commit := w.commit(greeting("second"))
			w.write(filepath.Join(w.Dir, "extra.hcl"), "")
			w.push(commit, Failed, "local changes (?? north/extra.hcl)")
			w.git(w.sites, "add", ".")
			w.git(w.sites, "commit", "-m", "local")
			w.push(commit, Failed, "diverged")
			w.git(w.sites, "checkout", "--detach")
			w.push(commit, Failed, "not on a branch")
			w.git(w.sites, "remote", "set-url", "origin", "../absent")
			w.push(commit, Failed, "git fetch")
		},
		"broken, then destructive, then empty": func(t *testing.T, w *world) {
			w.push(w.commit("path ="), Failed, "does not load")
			d := w.push(w.commit("path = \"/etc/debian_version\"\nstate = \"absent\""), Held, "cannot be undone")
			assert.Equal(t, fleet.PlanReady, must(w.Fleet.Plan(d.Plan)).State)
			d = w.push(w.commit("path = \"/etc/greeting\"\nstate = \"absent\""), Unchanged, "")
			assert.Equal(t, "duplicate", w.send(d.Commit))
		},
		"arguments that come from a result": func(_ *testing.T, w *world) {
			w.push(w.commit(followedBy("path = \"/etc/copy\"\ncontent = \"${task.greeting.changed} \"")), Held, "not known before the run")
		},
		"an interrupted run keeps its files": func(t *testing.T, w *world) {
			w.Begin().Kill()
			d := w.push(w.commit(greeting("second")), Pending, "interrupted")
			d.Received = d.Received.Add(-maxWait)
			require.NoError(t, w.receiver.workers["north"].history.update(d))
			<-time.After(time.Minute)
			w.expect(d.Commit, Failed, "expired")
			assert.NotEqual(t, d.Commit, w.head())
		},
		"something happens during planning": func(_ *testing.T, w *world) {
			w.whilePlanning.Store(new(func() { w.commit(greeting("reverted")) }))
			w.push(w.commit(greeting("second")), Superseded, "moved on")
			w.whilePlanning.Store(new(func() { w.write(filepath.Join(w.Dir, "extra.hcl"), "") }))
			d := w.push(w.commit(greeting("third")), Failed, "local changes")
			w.git(w.sites, "clean", "-f")
			w.whilePlanning.Store(new(func() { w.Begin() }))
			w.push(d.Commit, Held, "in progress")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, ActionApply, func(t *testing.T, w *world) {
				story(t, w)
				assert.Empty(t, w.Orders())
			})
		})
	}
}

func TestScenarioAFollowUpWithKnownArgumentsIsApplied(t *testing.T) {
	inWorld(t, ActionApply, func(t *testing.T, w *world) {
		w.push(w.commit(followedBy("path = \"/etc/copy\"\ncontent = \"x\"\nwhen = task.greeting.changed")), Started, "")
	})
}

func TestScenarioAHookThatPlansStartsNoRun(t *testing.T) {
	inWorld(t, ActionPlan, func(t *testing.T, w *world) {
		d := w.push(w.commit(greeting("second")), Planned, "")
		assert.Contains(t, fmt.Sprint(must(w.Fleet.Plan(d.Plan)).Plan.Tasks), "second")
		assert.Empty(t, w.Orders())
	})
}

func TestScenarioACommitThatDoesNotLoadIsNotCheckedOut(t *testing.T) {
	inWorld(t, ActionPlan, func(t *testing.T, w *world) {
		good, south := w.head(), filepath.Join(w.origin, "south", "site.hcl")
		d := w.push(w.commit("path ="), Failed, "site north does not load")
		assert.NotContains(t, d.Reason, "pxrun-webhook")
		w.write(south, "host {")
		w.push(w.commit(greeting("second")), Failed, "site south does not load")
		assert.Equal(t, good, w.head())
		assert.Empty(t, must(w.Fleet.Site("north")).Error)

		// The copy has what the site reads besides the commit, and a site may be removed.
		require.NoError(t, os.Remove(south))
		w.write(filepath.Join(w.sites, ".git", "info", "exclude"), "*.txt")
		w.write(filepath.Join(w.sites, "north", "ignored.txt"), "a")
		w.write(filepath.Join(w.sites, "..", "beside.txt"), "b")
		mended := w.commit("path = \"/etc/greeting\"\ncontent = \"${file(\"ignored.txt\")}${file(\"../../beside.txt\")}\"")
		w.push(mended, Planned, "")
		assert.Equal(t, mended, w.head())
	})
}

func TestAFolderThatCannotBeWrittenIsNamed(t *testing.T) {
	require.NoError(t, writable(t.TempDir()))
	require.ErrorContains(t, writable("/proc"), "ReadWritePaths=/proc") // not even root can write there
}

func TestScenarioAHeldPlanIsNotified(t *testing.T) {
	inWorld(t, ActionApply, func(t *testing.T, w *world) {
		w.write(filepath.Join(w.origin, "north", "notify.hcl"), "secret \"hook\" { env = \"HOOK\" }\nnotify \"ops\" { url = secret.hook }\n")
		w.push(w.commit("path = \"/etc/greeting\"\nstate = \"absent\""), Unchanged, "")
		require.Zero(t, w.messages.Load())
		w.push(w.commit("path = \"/etc/debian_version\"\nstate = \"absent\""), Held, "cannot be undone")
		require.EqualValues(t, 1, w.messages.Load())
	})
}

func TestScenarioAFailedUpdateIsNotifiedOnce(t *testing.T) {
	inWorld(t, ActionPlan, func(t *testing.T, w *world) {
		w.write(filepath.Join(w.origin, "north", "notify.hcl"), "secret \"hook\" { env = \"HOOK\" }\nnotify \"ops\" { url = secret.hook }\n")
		w.push(w.commit(greeting("second")), Planned, "")
		require.Zero(t, w.messages.Load())
		broken := w.commit("{")
		w.push(broken, Failed, "")
		w.push(broken, Failed, "")
		require.EqualValues(t, 1, w.messages.Load())
	})
}
