package rolling_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// restriction is one way to say: upgrade only pve1 and pve2, keep the kernel and QEMU, and reboot only if needed.
type restriction struct{ site, plan, apply string }

const (
	keptPackages = `hold = ["kernel", "pve-qemu-kvm"]`
	callsUpgrade = "task \"rolling_upgrade\" \"up\" { " + keptPackages + " }"
)

func caller(name, hosts, body string) string {
	return "runbook \"" + name + "\" {\ncluster = cluster.lab\nhosts = \"" + hosts + "\"\n" + body + "\n}\n"
}

func byRunbook(site, words string) restriction {
	return restriction{site, "plan " + words, "apply " + words}
}

func limitedSchedule(limit string) string {
	return "schedule \"night\" {\nrunbook = runbook.rolling_upgrade\ncron = \"0 2 * * *\"\nlimit = " + limit + "\narguments = { " + keptPackages + " }\n}\n"
}

// taggedGuests makes every host pattern of the site wait for the cluster's guests.
const taggedGuests = "group \"web\" { guests = tag(\"web\") }\n"

func callerOf(hosts, body string) string {
	return strings.Replace(caller("mine", "", body), `""`, hosts, 1)
}

var restrictions = map[string]restriction{
	"flags":           byRunbook("", "rolling_upgrade --limit pve1,pve2 --arg hold=kernel,pve-qemu-kvm"),
	"defaults":        byRunbook("defaults \"rolling_upgrade\" { "+keptPackages+" }\n", "rolling_upgrade --limit !pve3,!pve4"),
	"caller":          byRunbook(caller("mine", "pve1,pve2", callsUpgrade), "mine"),
	"caller and flag": byRunbook(caller("mine", "!pve3", callsUpgrade), "mine --limit !pve4"),
	"nested callers":  byRunbook(caller("mine", "!pve3", `task "inner" "i" {}`)+caller("inner", "!pve4", callsUpgrade), "mine"),
	"script":          byRunbook(caller("mine", "pve1,pve2", `script = "up.lua"`), "mine"),
	"nested scripts": byRunbook(
		caller("mine", "!pve3", `script = "outer.lua"`)+caller("inner", "!pve4", `script = "up.lua"`), "mine"),
	"schedule": {limitedSchedule(`[cluster.lab.pve1, "pve2"]`), "schedule plan night", "schedule run night"},
}

func (c *controller) expectLine(code int, words string) string {
	c.w.t.Helper()
	return c.expect(code, append(strings.Fields(words), "-i", c.w.path("site.hcl"))...)
}

func (r restriction) play(t *testing.T, hooks string, story func(*world, *controller)) {
	onSmallSite(t, shape{nodes: 4, pve: nine, more: r.site + hooks}, func(w *world, c *controller) {
		w.write("up.lua", `task("rolling_upgrade", { hold = { "kernel", "pve-qemu-kvm" } })`)
		w.write("outer.lua", `task("inner", {})`)
		story(w, c)
	})
}

// restrictedState is all that a restriction forbids to change.
func (w *world) restrictedState() (state []string) {
	for _, node := range w.shape.names() {
		state = append(state, w.bootID(node), w.must(node, "ls /boot; dpkg-query -W pve-qemu-kvm"))
		if node == "pve3" || node == "pve4" {
			state = append(state, w.must(node, "dpkg-query -W; apt-mark showhold; ls /var/cache/apt/archives"))
		}
	}
	return state
}

func TestScenarioRestrictionsAreKept(t *testing.T) {
	for name, r := range restrictions {
		t.Run(name, func(t *testing.T) {
			r.play(t, stoppingHook("rolling_upgrade", "after_upgrade", "false"), func(w *world, c *controller) {
				before := w.restrictedState()
				c.expectLine(partly, r.apply+" --auto-approve")
				require.Equal(w.t, before, w.restrictedState())

				for _, node := range w.shape.names() {
					w.must(node, "touch /root/fixed")
				}
				c.expect(done, "resume", "--auto-approve")
				require.Equal(w.t, before, w.restrictedState())
				require.Equal(w.t, nineNext, w.version("pve1", "pve-manager"))
				require.Equal(w.t, nineNext, w.version("pve2", "pve-manager"))

				c.expectLine(done, r.apply+" --auto-approve")
				require.Equal(w.t, before, w.restrictedState())
			})
		})
	}
}

func TestScenarioAdviceKeepsRestrictions(t *testing.T) {
	for name, r := range restrictions {
		t.Run(name, func(t *testing.T) {
			r.play(t, "", func(w *world, c *controller) {
				_, err := w.lab.AddFault(lab.Fault{Kind: "boot-full", Target: "pve2"})
				require.NoError(w.t, err)
				out := c.expectLine(refused, r.plan)
				if name == "schedule" {
					_, status := c.run("status", "-i", w.path("site.hcl"))
					require.Contains(w.t, status, "remove_old_kernels")
					out += status
				}
				commands := slices.DeleteFunc(strings.Split(out, "\n"), func(line string) bool {
					return !strings.Contains(line, "pxrun apply rolling_upgrade")
				})
				require.NotEmpty(w.t, commands)
				for _, command := range commands {
					require.Regexp(w.t, `--limit pve1,pve2 .*hold=.*kernel.*pve-qemu-kvm`, command)
				}
			})
		})
	}
}

func TestRestrictionsThatCannotBeKeptAreRefused(t *testing.T) {
	for says, r := range map[string]restriction{
		"No node selected":  byRunbook(caller("mine", "pve1", `task "maintenance" "m" { node = "pve2" }`), "mine"),
		"pve2, pve3, pve4":  byRunbook(caller("mine", "pve1", `task "cluster_stop" "off" {}`), "mine"),
		"is for pve1, pve2": byRunbook(strings.Replace(caller("mine", "", callsUpgrade), `""`, "[]", 1), "mine"),
		"selects no node":   {site: limitedSchedule("[]"), plan: "validate"},
		"pve9":              {site: limitedSchedule(`"!pve9"`), plan: "validate"},
	} {
		t.Run(says, func(t *testing.T) {
			r.play(t, "", func(w *world, c *controller) {
				code, out := c.run(append(strings.Fields(r.plan), "-i", w.path("site.hcl"))...)
				require.NotZero(w.t, code, out)
				require.Contains(w.t, out, says)
			})
		})
	}
}

func TestScenarioThePlanAppliesANewHold(t *testing.T) {
	onSmallSite(t, shape{nodes: 3, pve: nine}, func(w *world, c *controller) {
		for _, node := range w.shape.names() {
			w.must(node, "apt-get update")
		}
		const newKernel = `proxmox-kernel-\S+-pve`
		require.Regexp(w.t, newKernel, c.expectLine(done, "plan rolling_upgrade -v"))
		out := c.expectLine(done, "plan rolling_upgrade -v --arg hold=kernel,nosuch")
		require.NotRegexp(w.t, newKernel, out)
		require.Contains(w.t, out, "matches nosuch")
		require.Empty(w.t, w.must("pve1", "apt-mark showhold; ls /tmp"))

		c.expectLine(done, "apply rolling_upgrade --auto-approve --limit pve1 --arg hold=kernel")
		require.Contains(w.t, c.expectLine(done, "plan rolling_upgrade --limit pve1"), "apt-mark showhold")
	})
}

func TestScenarioHostsThatAwaitGuestsLimitABuiltIn(t *testing.T) {
	for name, site := range map[string]string{
		"pattern": caller("mine", "!pve3,!pve4", `task "inner" "i" {}`) + caller("inner", "pve1,pve2,pve3,pve4", callsUpgrade),
		"group":   callerOf(`concat(["pve1", "pve2"], group.web.hosts)`, callsUpgrade),
	} {
		t.Run(name, func(t *testing.T) {
			byRunbook(taggedGuests+site, "mine").play(t, "", func(w *world, c *controller) {
				before := w.restrictedState()
				c.expectLine(done, "apply mine --auto-approve")
				require.Equal(w.t, before, w.restrictedState())
				require.Equal(w.t, nineNext, w.version("pve2", "pve-manager"))
			})
		})
	}
}

func TestScenarioStatusKeepsTheRestrictionsOfAScheduledRunbook(t *testing.T) {
	const (
		night      = "schedule \"night\" {\nrunbook = runbook.mine\ncron = \"0 2 * * *\"\n}\n"
		restricted = `pxrun apply rolling_upgrade .*--limit pve1,pve2 .*hold=.*kernel.*pve-qemu-kvm`
		scheduled  = `pxrun schedule run night`
	)
	for name, row := range map[string]struct{ site, want string }{
		"caller":         {restrictions["caller"].site + night, restricted},
		"script":         {restrictions["script"].site + night, restricted},
		"nested scripts": {restrictions["nested scripts"].site + night, restricted},
		"limit":          {caller("mine", "!pve3", callsUpgrade) + strings.Replace(night, "cron", "limit = \"!pve4\"\ncron", 1), restricted},
		"tagged guests":  {taggedGuests + caller("mine", "!pve3,!pve4", `script = "up.lua"`) + night, restricted},
		"unknown hosts":  {taggedGuests + callerOf(`concat(["pve1", "pve2"], group.web.hosts)`, callsUpgrade) + night, scheduled},
		"unknown holds":  {caller("mine", "pve1,pve2", `script = "computed.lua"`) + night, scheduled},
	} {
		t.Run(name, func(t *testing.T) {
			restriction{site: row.site}.play(t, "", func(w *world, c *controller) {
				w.write("computed.lua", `task("rolling_upgrade", { hold = { ("KERNEL"):lower() } })`)
				_, err := w.lab.AddFault(lab.Fault{Kind: "boot-full", Target: "pve2"})
				require.NoError(w.t, err)
				_, status := c.run("status", "-i", w.path("site.hcl"))
				require.Regexp(w.t, row.want, status)
				for line := range strings.Lines(status) {
					if strings.Contains(line, "pxrun apply rolling_upgrade") {
						require.Regexp(w.t, restricted, line, status)
					}
				}
			})
		})
	}
}
