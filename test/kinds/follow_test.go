package kinds_test

import (
	"fmt"
	"os"
	"path"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

// followed changes a file, and fails before the follow-up on a node that has /run/stop.
const followed = `
task "file" "conf" {
  for_each = { a = "1", b = self_value }
  path     = "/etc/app-${each.key}.conf"
  content  = each.value
}
task "command" "between" { run = "test ! -e /run/stop" }
`

// reload counts its successes, and fails on a node that has /run/refuse.
const reload = `run = "test ! -e /run/refuse && echo x >>/run/reloads"`

// followUps is a site whose every run comes from a machine that knows nothing of the others.
type followUps struct{ *site }

func (s followUps) apply(want int, args ...string) string {
	s.t.Helper()
	require.NoError(s.t, os.RemoveAll(s.state()))
	return s.expect(want, append([]string{"apply", "site", "--auto-approve", "-i", s.dir}, args...)...)
}

func (s followUps) declareWith(value, follower string) {
	s.declare(strings.Replace(followed, "self_value", value, 1) + follower)
}

// reloads are the counts of both nodes.
func (s followUps) reloads() (counts string) {
	for _, node := range []string{"pve1", "pve2"} {
		counts += strings.TrimSpace(s.shellOn(node, "touch /run/reloads; wc -l </run/reloads"))
	}
	return counts
}

func (s followUps) leavesNothing() {
	s.t.Helper()
	for _, node := range []string{"pve1", "pve2"} {
		s.shellOn(node, "test ! -e /var/lib/pxrun/owed")
	}
}

func TestAFollowUpIsOwedUntilItHasSucceededOnce(t *testing.T) {
	t.Parallel()
	for name, attribute := range map[string]string{
		"when":            "when = task.conf.changed",
		"status":          `when = task.conf.status == "changed"`,
		"item":            `when = task.conf.items["b"].changed`,
		"result":          "when = task.conf.results[self.name].changed",
		"lookup":          `when = lookup(task.conf, "changed", false)`,
		"each":            "for_each = { b = task.conf.results.pve1.items.b }\nwhen = each.value.changed",
		"chosen items":    `for_each = { for k, v in task.conf.results.pve1.items : k => k if v.changed && k == "b" }`,
		"hosts and items": "hosts = [for name, r in task.conf.results : name if r.changed]\nfor_each = [1]",
		"hosts":           "hosts = [for name, r in task.conf.results : name if r.changed]",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := followUps{newSite(t, 0)}
				defer s.close()
				s.declareWith(`"1"`, "task \"command\" \"reload\" {\n"+reload+"\n"+attribute+"\n}")
				s.shellOn("pve2", "touch /run/stop /run/refuse")
				s.apply(engine.ExitPartly)
				require.Equal(t, "00", s.reloads(), "a failure in between")

				s.shellOn("pve2", "rm /run/stop")
				require.Contains(t, s.apply(engine.ExitPartly), "still pending: site/conf made a change")
				require.Equal(t, "10", s.reloads(), "its own failure")

				s.shellOn("pve2", "rm /run/refuse")
				s.apply(0)
				require.Equal(t, "11", s.reloads())
				s.leavesNothing()
				s.apply(0)
				require.Equal(t, "11", s.reloads())
			})
		})
	}
}

func TestWhatIsOwed(t *testing.T) {
	t.Parallel()
	const plain = "task \"command\" \"reload\" {\n" + reload + "\nwhen = task.conf.changed\ntags = [\"reload\"]\n}\n"
	for name, test := range map[string]func(s followUps){
		"a new change is owed to a node that has paid": func(s followUps) {
			s.shellOn("pve2", "touch /run/refuse")
			s.apply(engine.ExitPartly)
			s.shellOn("pve2", "rm /run/refuse")
			s.declareWith(`"2"`, plain)
			s.apply(0)
			require.Equal(s.t, "21", s.reloads())
		},
		"a payment that has outlived its debt is removed": func(s followUps) {
			s.apply(0)
			s.shell(`mkdir /var/lib/pxrun/owed; echo '{"token":"T","step":"site/conf","by":"site/reload"}' >/var/lib/pxrun/owed/T.paid`)
			s.apply(0)
			require.Equal(s.t, "11", s.reloads())
		},
		"a success that cannot be noted is told": func(s followUps) {
			const breaks = `run = "cd /var/lib/pxrun/owed; for f in *.owed; do mkdir $${f%.owed}.paid; done"`
			s.declareWith(`"1"`, strings.Replace(plain, reload, breaks, 1))
			require.Contains(s.t, s.apply(0, "--limit", "pve1"), "cannot record that the task succeeded")
			s.shell("rm -r /var/lib/pxrun/owed")
		},
		"tags put it off": func(s followUps) {
			s.apply(0, "--skip-tags", "reload")
			s.apply(0, "--tags", "reload")
			require.Equal(s.t, "11", s.reloads())
		},
		"a limited run owes nothing outside its limit": func(s followUps) {
			s.shellOn("pve2", "printf 1 | tee /etc/app-a.conf >/etc/app-b.conf")
			s.apply(0, "--limit", "pve1")
			s.apply(0)
			require.Equal(s.t, "10", s.reloads())
		},
		"a limited run pays only its part": func(s followUps) {
			s.apply(0, "--skip-tags", "reload")
			s.apply(0, "--limit", "pve1")
			s.apply(0)
			require.Equal(s.t, "11", s.reloads())
		},
		"a renamed follow-up pays": func(s followUps) {
			s.apply(0, "--skip-tags", "reload")
			s.declareWith(`"1"`, strings.Replace(plain, `"command" "reload"`, `"command" "other"`, 1))
			s.apply(0)
			require.Equal(s.t, "11", s.reloads())
		},
		"a renamed change is told": func(s followUps) {
			s.apply(0, "--skip-tags", "reload")
			s.declare(strings.NewReplacer("self_value", `"1"`, `"conf"`, `"app"`, "task.conf", "task.app").Replace(followed + plain))
			require.Contains(s.t, s.apply(0), "site/conf made a change")
			s.declareWith(`"1"`, plain)
			s.apply(0)
			require.Equal(s.t, "11", s.reloads())
		},
		"a rolling block over the changed nodes": func(s followUps) {
			s.declareWith(`"1"`, "rolling \"changed\" {\nover = [for name, r in task.conf.results : name if r.changed]\n"+
				"task \"command\" \"reload\" { "+reload+" }\n}")
			s.shellOn("pve2", "touch /run/refuse")
			s.apply(engine.ExitPartly)
			s.shellOn("pve2", "rm /run/refuse")
			s.apply(0)
			require.Equal(s.t, "11", s.reloads())
		},
		"a follow-up of a follow-up": func(s followUps) {
			s.declareWith(`"1"`, plain+"task \"command\" \"last\" {\nrun = \"test -e /run/go && echo x >>/run/reloads\"\n"+
				"when = task.reload.changed\n}")
			s.apply(engine.ExitPartly)
			s.shellOn("pve1", "touch /run/go")
			s.shellOn("pve2", "touch /run/go")
			s.apply(0)
			require.Equal(s.t, "22", s.reloads())
		},
		"in a rolling block each node has its own": func(s followUps) {
			s.declare("rolling \"all\" {\nover = cluster.nodes\n" + strings.Replace(followed, "self_value", `"1"`, 1) + plain + "}")
			s.shellOn("pve2", "touch /run/stop")
			s.apply(engine.ExitPartly)
			s.shellOn("pve2", "rm /run/stop")
			s.apply(0)
			require.Equal(s.t, "11", s.reloads())
		},
		"without a place for the note nothing is changed": func(s followUps) {
			for _, node := range []string{"pve1", "pve2"} {
				s.shellOn(node, "mkdir -p /var/lib/pxrun; touch /var/lib/pxrun/owed")
			}
			require.Contains(s.t, s.apply(engine.ExitFailed), "the pending follow-up task site/reload cannot be recorded")
			for _, node := range []string{"pve1", "pve2"} {
				s.shellOn(node, "test ! -e /etc/app-a.conf; rm /var/lib/pxrun/owed")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := followUps{newSite(t, 0)}
				defer s.close()
				s.declareWith(`"1"`, plain)
				test(s)
				s.leavesNothing()
			})
		})
	}
}

// A daemon that has a server or a LUN too many looks as it should. Only the unfinished file tells of the lost reload.
func TestAReloadInsideAModuleIsOwedToo(t *testing.T) {
	t.Parallel()
	const lun = "36001405a1b2c3d4e5f60718293a4b5c6"
	for program, c := range map[string]struct {
		need, verb, before, task, proof string
		code                            int
	}{
		"/usr/bin/chronyc": {
			need: "chrony", verb: "reload", code: engine.ExitFailed,
			before: "printf 'server 192.0.2.%s\\n' 99 12 >/etc/chrony/sources.d/pxrun.sources; chronyc reload sources",
			task:   `task "time_sync" "it" { servers = ["192.0.2.12"] }`,
			proof:  "! chronyc -n -c sources | grep -F 192.0.2.99",
		},
		"/usr/sbin/multipathd": {
			need: "multipath-tools, and a spare iSCSI LUN on two paths", verb: "reconfigure", code: engine.ExitPartly,
			before: "multipath -a " + lun + "; systemctl enable --now multipathd; multipathd reconfigure",
			task:   `task "multipath" "it" { wwids = ["` + lun + `"] }`,
			proof:  "! grep 'has yet' /etc/multipath/conf.d/pxrun.conf",
		},
	} {
		t.Run(c.verb, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := followUps{newSiteFor(t, []string{c.need})}
				defer s.close()
				s.shell(c.before)
				s.declare(c.task)
				wrapper := "/usr/local/sbin/" + path.Base(program)
				s.shell(fmt.Sprintf(`printf '%%s\n' '#!/bin/sh' 'if [ "$1" = %s ]; then mkdir /run/once && exit 1; echo x >>/run/reloads; fi' `+
					`'exec %s "$@"' >%s; chmod +x %[3]s`, c.verb, program, wrapper))
				s.apply(c.code, "--limit", "pve1")
				s.apply(0, "--limit", "pve1")
				s.apply(0, "--limit", "pve1")
				require.Equal(t, "10", s.reloads())
				s.shell(c.proof)
			})
		})
	}
}
