package programs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

const webByTag = `
group "web" { guests = tag("web") }
`

const onWebGroup = `
runbook "site" {
  hosts = group.web
  task "command" "first" { run = "true" }
  task "command" "name" { run = "echo ${self.name} >>/tmp/names" }
}
`

// taggedGuests are guestHosts, of which the first two have the tag web.
func taggedGuests(t *testing.T) (*site, []string, string) {
	t.Helper()
	s, hosts, inventory := guestHosts(t)
	s.shell("pve1", "qm set 101 --tags 'prod;web'")
	s.shell("pve2", "qm set 102 --tags web")
	return s, hosts, inventory
}

func TestSavedPlanAndResumeKeepTaggedGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, inventory := taggedGuests(t)
		s.write("site.hcl", inventory+webByTag+onWebGroup)
		state := t.TempDir()
		require.NotEmpty(t, s.pxrun(state, "plan", s.path("site.hcl"), "--out", s.path("plan")).events)
		s.shell("pve3", "qm set 103 --tags web")
		p := s.killAt(endOf("site/first"), state, "apply", s.path("plan"))
		require.NotNil(t, p.killed)
		require.Zero(t, s.pxrun(p.state, "resume", p.killed[0].Run, "--auto-approve").exit)
		require.Equal(t, "vm2\n", s.shell("vm2", "cat /tmp/names"))
		s.shell("vm3", "test ! -e /tmp/names")
	})
}

func TestUsesOfATagGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, inventory := taggedGuests(t)
		s.shell("pve1", "qm set 101 --name web")
		s.shell("pve3", "qm set 103 --tags web; qm stop 103; qm create 900 --tags web; qm template 900")
		require.NoError(t, s.lab.Clock().Sleep(t.Context(), time.Minute))
		s.write("site.hcl", inventory+webByTag+`
group "prod" { guests = tag("prod") }
group "none" { guests = tag("none") }
group "outer" { hosts = [group.prod, cluster.lab.pve1] }
runbook "show" {
  argument "on" { default = "web" }
  hosts = arg.on
  task "debug" "name" { value = self.name }
}
runbook "first" {
  hosts = "pve2"
  task "debug" "name" { value = group.web.hosts[0].name }
}
runbook "roll" {
  rolling "web" {
    over = group.web.hosts
    task "debug" "name" { value = self.name }
  }
}`)
		run := func(command string, args ...string) *process {
			p := s.pxrun(t.TempDir(), append([]string{command, "-i", s.path("site.hcl")}, args...)...)
			require.Zero(t, p.exit)
			return p
		}
		show := func(args ...string) []string { return run("apply", append(args, "--auto-approve")...).printed() }
		require.Empty(t, run("validate").hostEnds)
		require.Len(t, run("exec", "pve2", "--", "true").hostEnds, 1)
		require.Len(t, run("plan", "show", "--arg", "on=pve2").hostEnds, len(run("exec", "pve2", "--", "true").hostEnds))
		require.Equal(t, []string{"web-101", "vm2"}, run("exec", "web", "--json", "--", "true").events[0].Body.(event.RunStarted).Hosts)
		require.Equal(t, []string{"web-101", "vm2"}, show("show"))
		require.Equal(t, []string{"web-101", "vm2"}, show("roll"))
		require.Equal(t, []string{"web-101"}, show("first"))
		require.Equal(t, []string{"vm2"}, show("show", "--limit", "vm2"))
		require.Equal(t, []string{"web-101"}, show("show", "--arg", "on=all", "--limit", "prod"))
		require.ElementsMatch(t, []string{"web-101", "pve1"}, show("show", "--arg", "on=outer"))
		require.Empty(t, show("show", "--arg", "on=none"))
	})
}
