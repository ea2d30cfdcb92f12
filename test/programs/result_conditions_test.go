package programs_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

// printed are the values that debug tasks have shown.
func (p *process) printed() (values []string) {
	for _, e := range p.events {
		if note, ok := e.Body.(event.Note); ok && note.Printed {
			values = append(values, note.Text)
		}
	}
	return values
}

// endOf fits the end of a task in the run.
func endOf(step string) func(event.Event) bool {
	running := false
	return func(e event.Event) bool {
		running = running || beginsTask(e)
		_, done := e.Body.(event.StepDone)
		return running && done && e.Step == step
	}
}

// onOneHost starts a site whose tasks run on web1, and returns the command that applies it.
func onOneHost(t *testing.T, tasks string) (*site, []string) {
	t.Helper()
	s, _, inventory := webHosts(t)
	s.write("site.hcl", inventory+"secret \"token\" { env = \"WEB_TOKEN\" }\nrunbook \"site\" {\nhosts = host.web1\n"+tasks+"\n}\n")
	return s, []string{"apply", s.path("site.hcl"), "--auto-approve"}
}

func TestConditionsJudgeACommand(t *testing.T) {
	const counts = "run = \"echo x >>/root/n; wc -l </root/n\"\nretry { attempts = 3 }\nfailed_when = result.stdout != \"3\"\n"
	for body, want := range map[string]string{
		"run = \"exit 3\"\nfailed_when = false":                                                   "changed",
		"run = \"exit 3\"\nfailed_when = result.exit > 3\nchanged_when = result.exit == 0":        "ok",
		"run = \"exit 3\"\nchanged_when = false":                                                  "failed",
		"run = \"echo bad >&2\"\nfailed_when = result.stderr == \"bad\"":                          "failed",
		"run = \"echo bad >&2\"\nfailed_when = result.stderr == \"bad\"\ndetach = true":           "failed",
		"run = \"exit 1\"\nread_only = true\nfailed_when = result.exit > 1":                       "ok",
		"run = \"echo a\"\nfailed_when = tonumber(result.stdout) > 1":                             "failed",
		"run = \"hostname\"\nchanged_when = result.stdout != self.facts.hostname":                 "ok",
		"run = \"echo a\"\nsensitive = true\nchanged_when = result.stdout == secret.token":        "ok",
		"run = \"echo a\"\nchanged_when = result.stdout != task.before.stdout":                    "ok",
		"run = \"echo a\"\nfor_each = [\"a\", \"b\"]\nchanged_when = result.stdout == each.value": "changed",
		counts:                   "changed",
		counts + "detach = true": "changed",
		counts + "changed_when = result.stdout == \"3\"": "changed",
		counts + "changed_when = result.stdout != \"3\"": "ok",
	} {
		t.Run(body, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, apply := onOneHost(t, `task "command" "before" { run = "echo a" }
task "command" "t" {
on_failure = "keep_going"
`+body+`
}
task "debug" "status" { value = task.t.status }`)
				p := s.pxrun(t.TempDir(), apply...)
				require.Equal(t, []string{want}, p.printed())
				require.Equal(t, want == "failed", p.exit != 0)
			})
		})
	}
}

func TestResumeKeepsACommandUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, apply := onOneHost(t, `task "script" "t" {
content = "echo ran >>/root/log; echo same"
changed_when = result.stdout != "same"
}
task "command" "restart" {
run = "echo restarted >>/root/log"
when = task.t.changed
}
task "command" "last" { run = "echo ${task.t.stdout} >>/root/log" }`)
		p := s.killAt(endOf("site/t"), t.TempDir(), apply...)
		require.Zero(t, s.pxrun(p.state, "resume", p.killed[0].Run, "--auto-approve").exit)
		require.Equal(t, "ran\nsame\n", s.shell("web1", "cat /root/log"))
	})
}

func TestDebugMasksSecretsInAnIdleRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, apply := onOneHost(t, `task "command" "pin" {
run = "echo 7"
read_only = true
sensitive = true
}
task "debug" "values" {
for_each = ["a\n b\n", null, { n = [1.5, true] }, [length(secret.token), "x"], upper(secret.token)]
value = each.value
}
task "debug" "result" { value = task.pin.stdout }`)
		p := s.pxrun(t.TempDir(), apply...)
		require.Zero(t, p.exit)
		require.Equal(t, []string{"a\n b", "null", `{"n": [1.5, true]}`, "[" + secret.Masked + `, "x"]`, secret.Masked, secret.Masked}, p.printed())
	})
}
