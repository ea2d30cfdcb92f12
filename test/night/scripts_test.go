package night_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// script adds a runbook whose body is a script.
func (n *night) script(name, text string, lines ...string) {
	if n.files == nil {
		n.files = map[string]string{}
	}
	n.files[name+".lua"] = text
	n.site += fmt.Sprintf("runbook %q {\n script = \"%[1]s.lua\"\n%s\n}\n", name, strings.Join(lines, "\n"))
}

func (n *night) read(path ...string) string {
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(n.t, err)
	return string(text)
}

// ask runs a command on a node.
func (c *controller) ask(node, command string) string {
	var out strings.Builder
	require.Zero(c.n.t, c.main([]string{"exec", "-i", c.site, node, "--", command}, &out), &out)
	return out.String()
}

func TestScenarioEachEverydayScriptRunsFromASchedule(t *testing.T) {
	const folder = "../../examples/everyday"
	at(t, sunday, func(t *testing.T, n *night) {
		n.container = true
		n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
			f.Guests["pve1"][0].Disks[0].Format = "qcow2"
			f.Guests["pve1"][1].System = "inner"
			f.Guests["pve1"][1].Disks[0].Storage = "thin"
			f.Files["storage.cfg"] += thinStorage
			f.Guests["pve2"] = append(f.Guests["pve2"], f.Guests["pve3"]...)
			delete(f.Guests, "pve3")
			return append(hosts, lab.HostSpec{Name: "inner", Address: subnet + "91", Updates: []string{"libc"}})
		}
		n.cluster("pve", 3, "libc")
		n.fault(lab.Fault{Kind: "disk-smart", Target: "pve2", Value: "sda:failing"})
		var ann *controller
		says := func(node, command, want string) func() {
			return func() { require.Regexp(t, want, ann.ask(node, command)) }
		}
		saved := func(file, want string) func() {
			return func() { require.Contains(t, n.read(ann.state, "reports", "pve", file), want) }
		}
		sent := func(want string) func() { return func() { n.received("pager", want) } }
		jobs := []struct {
			script, arguments, status string
			check                     func()
		}{
			{"inventory", `csv = "guests.csv"`, "ok", saved("guests.csv", "101,guest101,vm,pve1,running")},
			{"permissions", `csv = "roles.csv"`, "ok", saved("roles.csv", "bob@pve,active,/vms,PVEAuditor")},
			{"backups", `hours = 2`, "ok", sent("without a recent backup: 4")},
			{"disks", ``, "ok", sent("disks to replace: 1")},
			{"certificates", `days = 1000`, "ok", sent("certificates to renew: 3")},
			{"tags", `add = "prod", name = "guest101"`, "changed", says("pve1", "qm config 101", "tags: prod")},
			{"snapshots", `tag = "prod"`, "changed", says("pve1", "qm listsnapshot 101", "update-20270110-01")},
			{"rebalance", ``, "changed", says("pve3", "qm list", "10[23] .*running")},
			{"power", `state = "off"`, "changed", says("pve1", "qm status 101", "stopped")},
		}
		all, err := filepath.Glob(folder + "/*.lua")
		require.NoError(t, err)
		require.Len(t, jobs, len(all))

		n.site += n.read(folder, "runbooks.hcl")
		n.files = map[string]string{}
		for i, job := range jobs {
			n.files[job.script+".lua"] = n.read(folder, job.script+".lua")
			n.schedule(job.script, job.script, fmt.Sprintf("%d 2 * * *", 3*i), "arguments = {"+job.arguments+"}")
		}
		ann = n.server("ann")
		ann.ask("pve1", "pveum user add bob@pve && pveum acl modify /vms --users bob@pve --roles PVEAuditor")
		for _, job := range jobs {
			n.ends(job.script, job.status)
			job.check()
		}
	})
}

func TestScenarioThePatchScriptRunsFromAScheduleAndIsTakenOver(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("pve", 3, "kernel")
		n.script("patch", n.read("../../examples/lua-runbook/patch.lua"), `argument "max_load" { default = 8 }`)
		n.nightly("patch")
		n.servers("ann", "bob")
		cy := n.laptop("cy")
		require.Regexp(t, `incomplete from patch.lua:\d+(?s:.*)uses 'reboot_required' from task(?s:.*)drains a node whose`, cy.must("plan", "patch"))
		old := strings.TrimSpace(n.file("pve1", "/proc/sys/kernel/osrelease"))
		require.Contains(t, cy.ask("pve1", "uname -r"), old)

		n.until(func() bool { return n.file("pve2", "/var/lib/pxrun/rolling.json") != "" })
		n.runner().kill()
		require.Equal(t, 1, n.ends("nightly", "changed").Takeovers)
		require.NotContains(t, cy.ask("all", "uname -r"), old)
		require.Equal(t, 3, strings.Count(cy.ask("all", "qm list"), "running"))
	})
}

const visitScript = `
for _, h in ipairs(hosts()) do
  step(h.name, function()
    h:run("echo -n '(' >>/root/visits; sleep 50")
    h:run("echo -n '" .. var("mark") .. "' >>/root/visits")
  end)
end`

func TestAnotherMachineResumesAScriptUnlessItsSourcesDiffer(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.site += "variable \"mark\" { default = \")\" }\n"
		n.script("job", visitScript)
		ann, bob := n.laptop("ann"), n.laptop("bob")
		n.site = strings.Replace(n.site, `default = ")"`, `default = "]"`, 1)
		n.files["job.lua"] += "\nprint(1)"
		cy := n.laptop("cy")
		ann.Processes.Go(func() { ann.run("apply", "job", "--auto-approve") })
		n.untilVisits("(),(")
		ann.kill()
		n.pass(3 * time.Minute)

		code, out := cy.run("resume", "--auto-approve")
		require.Equal(t, 6, code)
		require.Contains(t, out, "was approved: job.lua, var.mark")
		bob.must("resume", "--auto-approve")
		require.Equal(t, "(),()", n.visits())
	})
}

func TestAScriptDrainsNoFurtherNodeAfterTheWindow(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("pve", 3)
		n.script("job", `
for _, h in ipairs(hosts()) do
  task("drain", {hosts = h})
  h:run("echo -n x >>/root/visits; sleep 130", {timeout = "5m"})
  task("release", {hosts = h})
end`)
		n.nightly("job", `window = "2m"`)
		n.server("ann")
		n.ends("nightly", "deferred")
		require.Equal(t, "x,,", n.visits())
		require.Empty(t, n.file("pve1", "/var/lib/pxrun/rolling.json"))
	})
}

func TestASavedPlanOfAScriptAppliesLaterAndNothingElse(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.script("job", `
local stamp = time.format(time.now(), "1504")
parallel(hosts(), function(h)
  if not h:read("/root/skip") then h:run("echo -n " .. stamp .. " >>/root/visits") end
end)`)
		ann := n.laptop("ann")
		plan := filepath.Join(t.TempDir(), "plan")
		require.NotContains(t, ann.must("plan", "job", "--out", plan), "incomplete")
		n.skipTo("2027-01-10 03:31")
		ann.must("apply", plan)
		require.Equal(t, "0058,0058", n.visits())

		ann.ask("web2", "touch /root/skip")
		code, out := ann.run("apply", plan)
		require.Equal(t, 6, code, out)
		require.Equal(t, "0058,0058", n.visits())
	})
}

func TestGateBlocksGuardEveryDrain(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("pve", 3, "libc")
		n.script("declared", `task("drain", {hosts = "pve3"})`)
		n.script("late", `host("pve1"):run("true") task("declared")`)
		n.files["pg.lua"] = `if self:read("/root/synced") then pass() end fail("the replica lags")`
		n.site += `
gate "pg" {
  guests = tag("postgres")
  script = "pg.lua"
}
runbook "bare" {
  cluster = cluster.pve
  task "drain" "it" { hosts = ["pve3"] }
}
`
		ann := n.laptop("ann")
		ann.ask("pve3", "qm set 103 --tags postgres")
		file := filepath.Join(filepath.Dir(ann.site), "declared.lua")
		for _, words := range [][]string{{"apply", "bare"}, {"apply", "declared"}, {"apply", "late"}, {"run", file}} {
			code, out := ann.run(append(words, "--auto-approve")...)
			require.NotZero(t, code, words)
			require.Contains(t, out, "the replica lags")
			require.Contains(t, ann.ask("pve3", "qm status 103"), "running")
		}
		ann.ask("pve3", "touch /root/synced")
		ann.must("apply", "declared", "--auto-approve")
		require.NotContains(t, ann.ask("pve3", "qm list"), "103")
	})
}

func TestAScriptOfSeveralClustersKeepsToEach(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("a", 1)
		n.cluster("b", 1)
		n.script("job", `for _, h in ipairs(hosts()) do h:run("echo -n " .. cluster().name .. " >>/root/visits") end`, `clusters = "*"`)
		n.script("look", `print("hello from " .. hosts()[1])`, `clusters = "*"`)
		ann := n.laptop("ann")
		ann.must("apply", "job", "--auto-approve", "--cluster", "b")
		require.Equal(t, ",b", n.visits())
		ann.must("apply", "job", "--auto-approve")
		require.Equal(t, "a,bb", n.visits())
		require.Equal(t, 2, strings.Count(ann.must("apply", "look", "--auto-approve", "-q"), "hello from"))
	})
}

func TestATakeoverKnowsTheStepsOfAScriptThatOnlySendsRequests(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("pve", 1)
		n.script("job", `
step("once", function()
  pcall(http.post, "http://127.0.0.1:0/", "") -- nothing can listen there
  notify("requested")
end)
time.sleep("2m")`, "http = true")
		n.nightly("job")
		n.servers("ann", "bob")
		n.pass(90 * time.Second)
		n.received("pager", "requested")
		n.runner().kill()
		require.Equal(t, 1, n.ends("nightly", "ok").Takeovers)
		n.received("pager")
	})
}

func TestATakeoverSkipsTheHostsOnWhichAScriptsCommandHasSucceeded(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.script("job", `local run = "echo -n x >>/root/visits; test $(hostname) = web1 || sleep 60; printf done"
local result = task("command", {hosts = {"web1", "web2"}, run = run})
host("web1"):run("echo -n " .. result.results.web1.stdout .. " >>/root/visits")`)
		ann, bob := n.laptop("ann"), n.laptop("bob")
		ann.start("apply", "job", "--auto-approve")
		n.untilVisits("x,x")
		n.pass(5 * time.Second)
		ann.kill()
		n.pass(3 * time.Minute)
		code, out := bob.run("resume", "--auto-approve")
		require.Equal(t, 6, code, "the command has finished on web2, and its output is lost: %s", out)
		require.Equal(t, "x,x", n.visits())
		bob.must("resume", "--auto-approve", "--on-doubt=start-over")
		require.Equal(t, "xdone,xx", n.visits())
	})
}

func TestAStepIsOnTheHostsBeforeTheScriptGoesOn(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.script("job", `step("a", function() host("web1"):run("echo -n x >>/root/visits") end) print("past it") time.sleep("1m")`)
		ann, bob := n.laptop("ann"), n.laptop("bob")
		past := make(chan struct{})
		ann.onLine = func(line string) {
			if strings.Contains(line, "past it") {
				close(past)
			}
		}
		ann.Processes.Go(func() { ann.run("apply", "job", "--auto-approve") })
		<-past
		ann.kill()
		n.pass(3 * time.Minute)
		bob.must("resume", "--auto-approve")
		require.Equal(t, "x,", n.visits())
	})
}

func TestASavedPlanThatTakesItsOwnChangesBackIsAppliedToItsEnd(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.container = true
		n.cluster("pve", 2, "libc")
		jobs := map[string]string{
			"bounce": `for _, state in ipairs({"stopped", "started"}) do task("service", {hosts = "pve1", name = "chrony", state = state}) end`,
			"back":   `local g = cluster():guest(101) g:migrate("pve2") g:migrate("pve1")`,
			"move":   `local g = cluster():guest(200) g:shutdown() g:migrate("pve2") g:start()`,
		}
		for name, text := range jobs {
			n.script(name, text)
		}
		ann := n.laptop("ann")
		for _, name := range []string{"bounce", "back", "move"} {
			plan := filepath.Join(t.TempDir(), "plan")
			require.Contains(t, ann.must("plan", name, "--out", plan), "incomplete from "+name+".lua:1")
			ann.must("apply", plan)
		}
		require.Contains(t, ann.ask("pve1", "systemctl is-active chrony && qm status 101"), "running")
		require.Contains(t, ann.ask("pve2", "pct status 200"), "running")
	})
}
