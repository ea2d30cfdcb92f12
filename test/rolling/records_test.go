package rolling_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

const recordBooks = `
variable "greeting" { default = "none" }

runbook "turns" {
  cluster = cluster.lab
  argument "token" {
    default   = "no-token"
    sensitive = true
  }
  argument "pause" { default = "never" }
  argument "window" {
    type    = string
    default = null
  }
  rolling "each" {
    over   = cluster.lab.nodes
    pause  = arg.pause
    window = arg.window
    task "command" "work" {
      run     = "touch /root/begun; sleep 50; echo ${var.greeting} >/root/done"
      creates = "/root/done"
    }
  }
}
`

// inWorld runs a test on a cluster in a bubble of its own.
func inWorld(t *testing.T, s shape, test func(*testing.T, *world)) {
	t.Helper()
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s, 1)
		defer func() { require.Empty(t, w.watch.end()) }()
		test(t, w)
	})
}

func bare(books string) shape { return shape{nodes: 3, pve: nine, out: 1, more: books} }

// elsewhere copies the site to another folder, as a colleague has it.
func (w *world) elsewhere(more ...string) string {
	dir := w.t.TempDir()
	for _, name := range append(more, "site.hcl") {
		require.NoError(w.t, os.Link(w.path(name), filepath.Join(dir, name)))
	}
	return filepath.Join(dir, "site.hcl")
}

func (w *world) pass(d time.Duration) { require.NoError(w.t, w.lab.Clock().Sleep(w.t.Context(), d)) }

func (w *world) until(is func() bool) {
	w.t.Helper()
	for began := time.Now(); !is(); w.pass(250 * time.Millisecond) {
		require.Less(w.t, time.Since(began), 10*time.Minute)
	}
}

func (w *world) has(host, file string) func() bool {
	return func() bool {
		_, err := w.lab.Machine(host).FS.ReadFile(file)
		return err == nil
	}
}

func (c *controller) expect(code int, args ...string) string {
	c.w.t.Helper()
	got, out := c.run(args...)
	c.w.t.Logf("pxrun %s\n%s", strings.Join(args, " "), out)
	require.Equal(c.w.t, code, got)
	return out
}

// start runs a command line beside the test.
func (c *controller) start(args ...string) (wait func() (int, string)) {
	var running conc.WaitGroup
	var code int
	var out string
	running.Go(func() {
		code, out = c.run(append(args, "--auto-approve", "-i", c.w.path("site.hcl"))...)
		c.w.t.Logf("pxrun %s\n%s", strings.Join(args, " "), out)
	})
	c.w.t.Cleanup(func() { c.interrupt(); c.interrupt(); running.Wait() })
	return func() (int, string) {
		running.Wait()
		return code, out
	}
}

func TestRecordsLetAColleagueResume(t *testing.T) {
	inWorld(t, bare(recordBooks), func(t *testing.T, w *world) {
		w.write("night.vars", `greeting = "hello"`)
		ann, bob, site := w.controller(), w.controller(), w.elsewhere("night.vars")
		wait := ann.start("apply", "turns", "--arg", "token=hunter2-secret", "--var-file", w.path("night.vars"))
		w.until(w.has("pve1", "/root/begun"))
		for _, node := range []string{"pve2", "pve3"} {
			require.Equal(t, "700\n600\n", w.must(node, "cd /var/lib/pxrun/runs && grep -q change_started */1.log && stat -c %a * */*"))
		}
		require.Contains(t, bob.expect(done, "runs"), "no runs yet")
		require.Contains(t, bob.expect(done, "runs", "-i", site), "running")
		resume := []string{"resume", "--auto-approve", "-i", site, "--arg", "token=hunter2-secret"}
		require.Contains(t, bob.expect(refused, resume...), "is still running")

		ann = ann.kill()
		wait()
		w.pass(2 * time.Minute)
		require.Contains(t, bob.expect(done, "runs"), "interrupted")
		require.Contains(t, bob.expect(done, "runs", "-i", site), "interrupted")
		require.Contains(t, bob.expect(nothingToGo, resume[:4:4]...), "--arg token=...")
		require.NoError(t, os.Rename(w.path("night.vars"), w.path("away")))
		bob.expect(done, resume...)
		require.Equal(t, "hello\n", w.must("pve3", "cat /root/done"))
		require.Contains(t, w.must("pve1", "ls /var/lib/pxrun/runs/*"), ".settled")

		require.NoError(t, os.Rename(w.path("away"), w.path("night.vars")))
		require.Contains(t, ann.expect(done, "resume", "--auto-approve", "--arg", "token=hunter2-secret"), "nothing to resume")
		require.Contains(t, w.controller().expect(done, "runs", "show", "-i", site), "resumed by")
		require.Contains(t, w.controller().expect(done, "report", "--html", "-i", site), "resumed by")
		require.NotContains(t, bob.expect(done, "runs", "--json"), "hunter2")
		for _, node := range w.shape.names() {
			w.must(node, "! grep -r -e hunter2 -e "+w.folder+" /var/lib/pxrun")
		}
	})
}

func TestRecordsShowThatARunWithoutALeaseLives(t *testing.T) {
	inWorld(t, bare(recordBooks), func(t *testing.T, w *world) {
		ann, bob, site := w.controller(), w.controller(), w.elsewhere()
		opens := time.Now().Add(8 * time.Minute)
		annEnds := ann.start("apply", "turns", "--arg", "window="+opens.Format("15:04-")+opens.Add(time.Hour).Format("15:04"))
		w.pass(3 * time.Minute)
		w.must("pve1", "[ ! -e /etc/pve/priv/pxrun-lease.json ]")
		require.Contains(t, bob.expect(refused, "resume", "--auto-approve", "-i", site), "is still running")

		ann.setCut(true)
		bobEnds := bob.start("resume")
		w.pass(2 * time.Minute)
		ann.setCut(false)
		code, out := annEnds()
		require.Equal(t, refused, code)
		require.Contains(t, out, "another controller has continued the run")
		code, _ = bobEnds()
		require.Zero(t, code)
	})
}

func TestRecordsCarryApprovals(t *testing.T) {
	inWorld(t, bare(recordBooks), func(t *testing.T, w *world) {
		bob, site := w.controller(), w.elsewhere()
		wait := w.controller().start("apply", "turns", "--arg", "pause=before_node")
		w.pass(3 * time.Minute)
		require.Contains(t, bob.expect(done, "runs", "-i", site), "waiting for approval to start pve1")
		require.Contains(t, bob.expect(nothingToGo, "approve"), "specify its site with -i")
		bob.expect(done, "approve", "-i", site)
		require.Contains(t, w.controller().expect(nothingToGo, "approve", "--reject", "-i", site), "is not waiting for approval")
		w.pass(90 * time.Second)
		bob.expect(done, "approve", "--reject", "-i", site)
		_, out := wait()
		require.Contains(t, out, "approved by")
		require.Contains(t, out, "rejected by ")
		require.False(t, w.has("pve2", "/root/begun")())
	})
}

func TestRecordsFollowAScriptToAnotherFolder(t *testing.T) {
	inWorld(t, bare(""), func(t *testing.T, w *world) {
		w.write("job.lua", `step("one", function() task("command", {run = "echo x >>/root/one"}) end)
step("two", function() task("command", {run = "test -e /root/fixed"}) end)`)
		site := w.elsewhere("job.lua")
		w.controller().expect(partly, "run", w.path("job.lua"), "-i", w.path("site.hcl"), "--auto-approve", "--limit", "pve1")
		require.NoError(t, os.Remove(w.path("job.lua")))
		require.Contains(t, w.controller().expect(nothingToGo, "resume", "--auto-approve", "-i", w.path("site.hcl")), "--script job.lua")
		w.must("pve1", "touch /root/fixed")
		w.controller().expect(done, "resume", "--auto-approve", "-i", site)
		require.Equal(t, "x\n", w.must("pve1", "cat /root/one"))
	})
}

func TestRecordsArePrunedByAgeAndOnlyWrittenForChanges(t *testing.T) {
	inWorld(t, bare(recordBooks), func(t *testing.T, w *world) {
		w.must("pve2", `mkdir -p /var/lib/pxrun/runs/old /var/lib/pxrun/runs/young && cd /var/lib/pxrun/runs &&
touch -d @$(($(date +%s) - 92 * 86400)) old && touch -d @$(($(date +%s) - 80 * 86400)) young`)
		for range 2 {
			w.controller().expect(done, "apply", "turns", "--auto-approve", "-i", w.path("site.hcl"))
			require.Regexp(t, `^\w{26}\nyoung\n$`, w.must("pve2", "ls /var/lib/pxrun/runs"))
		}
	})
}

func TestRecordsThatCannotBeWrittenStopNothing(t *testing.T) {
	inWorld(t, bare(recordBooks), func(t *testing.T, w *world) {
		for _, node := range []string{"pve2", "pve3"} {
			w.must(node, "mkdir -p /var/lib/pxrun && touch /var/lib/pxrun/runs")
		}
		out := w.controller().expect(done, "apply", "turns", "--auto-approve", "-i", w.path("site.hcl"))
		require.Equal(t, 1, strings.Count(out, "fewer than two nodes"))
		require.Contains(t, w.controller().expect(done, "runs", "-i", w.path("site.hcl")), "changed")
	})
}

func TestRecordsTravelWithTheChanges(t *testing.T) {
	books := ""
	for _, n := range []int{1, 21} {
		books += fmt.Sprintf("runbook \"tasks%d\" {\n  cluster = cluster.lab\n", n)
		for i := range n {
			books += fmt.Sprintf("  task \"command\" \"t%d\" { run = \"grep -q 'change_started.*t%[1]d.,' /var/lib/pxrun/runs/*/1.log\" }\n", i)
		}
		books += "}\n"
	}
	inWorld(t, bare(books), func(t *testing.T, w *world) {
		const rtt = 5 * time.Millisecond
		took := func(book string, rtt time.Duration) time.Duration {
			w.shape.rtt = rtt
			began := time.Now()
			w.controller().expect(done, "apply", book, "--auto-approve", "-i", w.path("site.hcl"))
			return time.Since(began)
		}
		one, many := took("tasks1", rtt)-took("tasks1", 0), took("tasks21", rtt)-took("tasks21", 0)
		require.Equal(t, 20*rtt, many-one, "a task costs the round trip of its command and no more")
	})
}

func TestScenarioRecordsOfAnUpgrade(t *testing.T) {
	halfEmpty := func(w *world) func() bool {
		return func() bool { return slices.Contains(w.lab.Guests().Where(100), "pve3") }
	}
	t.Run("resumed elsewhere while a node is down", func(t *testing.T) {
		inWorld(t, three(), func(t *testing.T, w *world) {
			ann, bob := w.controller(), w.controller()
			ann.start(upgradeWords(w)...)
			w.until(func() bool { return !w.lab.Machine("pve1").Up() })
			ann = ann.kill()
			bob.expect(done, "resume", "--auto-approve", "-i", w.elsewhere())
			require.Empty(t, bob.pending())
			require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(100))
			require.NotEmpty(t, ann.pending())
			require.Contains(t, ann.expect(done, "release", "--all"), "Nothing is left in place")
		})
	})
	for name, words := range map[string]func(*world) []string{
		"reverted elsewhere":      func(*world) []string { return []string{"release", "--all"} },
		"applied again elsewhere": func(w *world) []string { return append(upgradeWords(w), "--auto-approve") },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(), func(t *testing.T, w *world) {
				ann, site := w.controller(), w.elsewhere()
				ann.start(upgradeWords(w)...)
				w.until(halfEmpty(w))
				ann.kill()
				w.pass(2 * time.Minute)
				require.Contains(t, w.controller().expect(done, "release", "-i", site), "back to pve1")
				w.controller().expect(done, append(words(w), "-i", site)...)
				require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(102))
				require.Contains(t, w.controller().expect(done, "release", "-i", site), "Nothing is left in place")
			})
		})
	}
	t.Run("the first controller comes back in the middle", func(t *testing.T) {
		inWorld(t, three(), func(t *testing.T, w *world) {
			ann, bob := w.controller(), w.controller()
			annEnds := ann.start(upgradeWords(w)...)
			w.until(halfEmpty(w))
			ann.setCut(true)
			bobEnds := bob.start("resume")
			w.until(func() bool { return !w.lab.Machine("pve1").Up() })
			require.Contains(t, w.must("pve2", "cat /etc/pve/priv/pxrun-lease.json"), `"number": 2,`)
			ann.setCut(false)
			code, out := annEnds()
			require.NotZero(t, code)
			require.Contains(t, out, "the lease was lost")
			code, _ = bobEnds()
			require.Zero(t, code)
			require.Contains(t, ann.expect(done, "runs", "-i", w.path("site.hcl")), "changed")
		})
	})
}

func upgradeWords(w *world) []string {
	words := []string{"apply", "rolling_upgrade"}
	for _, a := range w.shape.args {
		words = append(words, "--arg", a)
	}
	return words
}
