package programs_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestErrorOutputSurvivesAResumeAndIsMasked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, apply := onOneHost(t, `task "command" "c" {
  run         = "echo x >>/root/n; hostname >&2"
  failed_when = result.stderr == host.web2.facts.hostname
}
task "command" "gate" { run = "rm /root/ready" }
task "command" "private" {
  run       = "cat /root/private >&2"
  sensitive = true
}
task "debug" "private_output" { value = task.private.stderr }
task "command" "use" {
  run = "echo $TEXT $EXIT >>/root/n"
  env = { TEXT = task.c.stderr, EXIT = task.c.exit }
}`)
		state := t.TempDir()
		first := s.pxrun(state, apply...)
		require.NotZero(t, first.exit)
		s.shell("web1", "touch /root/ready; echo swordfish >/root/private")
		second := s.pxrun(state, "resume", first.events[0].Run, "--auto-approve")
		require.Zero(t, second.exit)
		require.Equal(t, "x\nweb1 0\n", s.shell("web1", "cat /root/n"))
		require.Contains(t, fmt.Sprint(second.printed()), secret.Masked)
		require.NotContains(t, fmt.Sprint(second.events), "swordfish")
	})
}

func TestTemplatesHaveAllFunctions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, apply := onOneHost(t, `task "template" "t" {
  path   = "/root/hcl"
  source = "t.tmpl"
}`)
		s.write("d/a.json", "\ufeff[7]")
		s.write("t.tmpl", `%{ for f in fileset("d", "*") }${yamlencode(jsondecode(file("d/${f}")))}%{ endfor }`+
			`${replace("/var/var", "/v.r/", "a")} ${replace("/var/var", "//var//", "/")} ${length("abc")} ${lookup({ 1 = "x" }, 1)}${coalesce("", "y")}`)
		const want = "- 7\n/a/a /var 3 xy"
		state := t.TempDir()
		require.Zero(t, s.pxrun(state, "plan", s.path("site.hcl"), "--out", s.path("plan")).exit)
		require.Zero(t, s.pxrun(state, "apply", s.path("plan"), "--auto-approve").exit)
		require.Equal(t, want, s.shell("web1", "cat /root/hcl"))

		s.write("s.lua", `task("template", {hosts = "web1", path = "/root/lua", source = "t.tmpl"})`)
		require.Zero(t, s.pxrun(state, "run", s.path("s.lua"), "-i", apply[1], "--auto-approve").exit)
		require.Equal(t, want, s.shell("web1", "cat /root/lua"))

		require.Zero(t, s.pxrun(state, "plan", s.path("site.hcl"), "--out", s.path("second")).exit)
		s.write("d/b.json", "[8]")
		require.NotZero(t, s.pxrun(state, "apply", s.path("second"), "--auto-approve").exit)
		require.Equal(t, want, s.shell("web1", "cat /root/hcl"))
	})
}
