package rolling_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const leftInPlace = 7

// hookScripts write down on pve2 what they do, and for which node.
var hookScripts = map[string]string{
	"plain.lua": `host("pve2"):run("echo " .. args.word .. " >>/root/log")`,
	"mute.lua": `
local function say(word) host("pve2"):run("echo " .. word .. " >>/root/log") end
undo.define("unmute", function(values) say(args.undo .. "-" .. values.node) end)
undo.call("unmute", {node = self.name}, {always = true})
say("mute")`,
	"stop.lua": `
undo.run(host("pve2"), "echo start >>/root/log")
host("pve2"):run("echo stop >>/root/log")
self:run("touch /root/stopped; sleep 5; test ! -e /root/broken")`,
}

const hooksWithUndos = `
hook "rolling_upgrade" "before_drain" {
  task "lua" "mute" {
    script = "mute.lua"
    args   = { undo = "unmute" }
  }
  task "lua" "cordon" {
    script = "plain.lua"
    args   = { word = "cordon" }
  }
  task "command" "mark" { run = "true" }
}
hook "rolling_upgrade" "after_drain" {
  task "lua" "stop" { script = "stop.lua" }
}
hook "rolling_upgrade" "after_release" {
  task "command" "pause" { run = "touch /root/released; sleep 5; test ! -e /root/released.fail" }
  task "lua" "uncordon" {
    script = "plain.lua"
    args   = { word = "uncordon" }
  }
}
`

func (w *world) logged() string {
	return strings.Join(strings.Fields(w.must("pve2", "cat /root/log")), " ")
}

// withHookScripts writes them, and returns a colleague's copy of the site.
func (w *world) withHookScripts() string {
	var names []string
	for name, text := range hookScripts {
		w.write(name, text)
		names = append(names, name)
	}
	w.shape.rtt = time.Millisecond
	return w.elsewhere(names...)
}

func TestScenarioUndosOfHooks(t *testing.T) {
	apply := func(w *world) []string { return append(upgradeWords(w), "--auto-approve", "-i", w.path("site.hcl")) }
	killAt := func(w *world, file string) {
		ann := w.controller()
		ann.start(upgradeWords(w)...)
		w.until(w.has("pve1", file))
		ann.kill()
		w.pass(3 * time.Minute)
		for name := range hookScripts {
			require.NoError(w.t, os.Remove(w.path(name)))
		}
	}
	for name, c := range map[string]struct {
		story func(w *world, site string)
		then  string
	}{
		"a good turn": {func(w *world, _ string) { w.controller().expect(done, apply(w)...) }, "uncordon unmute-pve1"},
		"a failed node": {func(w *world, _ string) {
			w.must("pve1", "touch /root/broken")
			w.controller().expect(partly, apply(w)...)
		}, "start uncordon unmute-pve1"},
		"a failed after hook": {func(w *world, site string) {
			w.must("pve1", "mkdir /root/released.fail")
			w.controller().expect(partly, apply(w)...)
			require.Contains(w.t, w.controller().expect(leftInPlace, "status", "-i", site), "but the hook after_release has not")
			w.must("pve1", "rmdir /root/released.fail")
			w.controller().expect(done, "release", "pve1", "-i", site)
		}, "unmute-pve1 start uncordon"},
		"a failed after hook, settled by hand": {func(w *world, site string) {
			w.must("pve1", "mkdir /root/released.fail")
			w.controller().expect(partly, apply(w)...)
			w.controller().expect(done, "release", "--forget", "pve1", "-i", site)
		}, "unmute-pve1"},
		"an interrupt and a new run": {func(w *world, site string) {
			ann := w.controller()
			ended := ann.start(upgradeWords(w)...)
			w.until(w.has("pve1", "/root/stopped"))
			ann.interrupt()
			ended()
			w.controller().expect(done, append(upgradeWords(w), "--auto-approve", "-i", site)...)
		}, "start uncordon unmute-pve1 mute cordon stop uncordon unmute-pve1"},
		"a kill and a release": {func(w *world, site string) {
			killAt(w, "/root/stopped")
			w.controller().expect(done, "release", "--all", "-i", site)
		}, "start uncordon unmute-pve1"},
		"a kill and a resume": {func(w *world, site string) {
			killAt(w, "/root/stopped")
			w.controller().expect(done, "resume", "--auto-approve", "-i", site)
		}, "mute cordon stop uncordon unmute-pve1"},
		"a kill when only the last hook is left": {func(w *world, site string) {
			killAt(w, "/root/released")
			w.controller().expect(done, "resume", "--auto-approve", "-i", site)
		}, "uncordon unmute-pve1"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(func(s *shape) { s.more = hooksWithUndos }), func(t *testing.T, w *world) {
				site := w.withHookScripts()
				c.story(w, site)
				require.Equal(t, "mute cordon stop "+c.then, w.logged())
				require.Contains(t, w.controller().expect(done, "release", "-i", site), "Nothing is left in place")
			})
		})
	}
}

func TestUndoOfABeforeHookWaitsForItsFailedTask(t *testing.T) {
	for before, want := range map[string][2]string{"plain.lua": {"out", "out in"}, "stop.lua": {"stop", "stop start"}} {
		book := `runbook "web" {
  cluster = cluster.lab
  task "command" "restart" {
    hosts    = ["pve1"]
    for_each = { a = "in" }
    run      = "false"
    before {
      script = "` + before + `"
      args   = { word = "out" }
    }
    after {
      script = "plain.lua"
      args   = { word = each.value }
    }
  }
}
`
		t.Run(before, func(t *testing.T) {
			inWorld(t, bare(book), func(t *testing.T, w *world) {
				site := w.withHookScripts()
				w.controller().expect(partly, "apply", "web", "--auto-approve", "-i", w.path("site.hcl"))
				require.Equal(t, want[0], w.logged())
				w.controller().expect(leftInPlace, "status", "-i", site)
				w.controller().expect(done, "release", "pve1", "-i", site)
				require.Equal(t, want[1], w.logged())
				w.controller().expect(done, "status", "-i", site)
			})
		})
	}
}

func TestUndoOfALuaRunbookReopensItsSteps(t *testing.T) {
	inWorld(t, bare(""), func(t *testing.T, w *world) {
		w.write("job.lua", `
local function say(word) host("pve2"):run("echo " .. word .. " >>/root/log") end
undo.define("open", function(values)
  host("pve2"):run("test ! -e /root/jammed")
  say("open-" .. values.door .. args.side)
end)
step("once", function()
  local id = undo.run(host("pve2"), "echo dropped >>/root/log")
  say("once")
  undo.drop(id)
end)
step("outer", function()
  step("inner", function()
    undo.call("open", {door = 7})
    say("shut")
  end)
end)
host("pve1"):run("test -e /root/fixed")`)
		site, ann := w.elsewhere("job.lua"), w.controller()
		run := func(flag string) []string {
			return []string{"run", w.path("job.lua"), "-i", w.path("site.hcl"), flag, "--", "side=b"}
		}
		_, preview := ann.run(run("--check")...)
		require.Contains(t, preview, "register the undo: open (door=7)")
		require.Empty(t, ann.pending())

		ann.expect(partly, run("--auto-approve")...)
		require.Equal(t, "once shut open-7b", w.logged())
		w.must("pve2", "touch /root/jammed")
		require.Contains(t, ann.expect(partly, "resume", "--auto-approve"), "could not be reverted")
		require.Contains(t, w.controller().expect(nothingDone, "release", "--all", "-i", site), "release --forget pve1")
		w.must("pve2", "rm /root/jammed")
		w.controller().expect(done, "release", "--all", "-i", site)

		w.must("pve1", "touch /root/fixed")
		ann.expect(done, "resume", "--auto-approve")
		require.Equal(t, "once shut open-7b shut open-7b shut", w.logged())
		require.Empty(t, ann.pending())
	})
}

func TestUndoRenewsUntilItIsPaid(t *testing.T) {
	const book = `runbook "long" {
  cluster = cluster.lab
  hosts   = ["pve2"]
  task "lua" "lease" { script = "lease.lua" }
  task "command" "work" { run = "sleep 50" }
}
`
	inWorld(t, bare(book), func(t *testing.T, w *world) {
		w.write("lease.lua", `
undo.define("end", function() self:run("echo end >>/root/log; sleep 30") end)
undo.call("end", {}, {always = true, renew = "20s"})
self:run("echo set >>/root/log")`)
		w.controller().expect(done, "apply", "long", "--auto-approve", "-i", w.path("site.hcl"))
		require.Equal(t, "set set set end", w.logged())
	})
}

func TestUndoOfADeclaredScriptReadsItsSecretAgain(t *testing.T) {
	const book = `secret "token" { file = "token" }
runbook "job" {
  cluster = cluster.lab
  script  = "job.lua"
  argument "file" { default = "other" }
}
`
	inWorld(t, bare(book), func(t *testing.T, w *world) {
		w.write("token", "first-token")
		w.write("job.lua", `
undo.define("log out", function() host("pve2"):run("cat >/root/" .. args.file, {stdin = secret("token")}) end)
secret("token")
local registered, why = pcall(undo.run, host("pve2"), "logout first-token")
assert(not registered and why:find("contains a secret"))
undo.call("log out")
host("pve1"):run("touch /root/begun; sleep 20")`)
		site, ann := w.elsewhere("job.lua", "token"), w.controller()
		ann.start("apply", "job", "--arg", "file=log")
		w.until(w.has("pve1", "/root/begun"))
		ann.kill()
		w.pass(3 * time.Minute)
		require.NotContains(t, w.must("pve2", "cat /var/lib/pxrun/runs/*/*.log"), "first-token")
		w.write("token", "second-token")
		w.controller().expect(done, "release", "--all", "-i", site)
		require.Equal(t, "second-token", w.logged())
	})
}
