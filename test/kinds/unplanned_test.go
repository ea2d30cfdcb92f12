package kinds_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

// shortTask is a task block; semicolons part its lines.
func shortTask(module, name, body string) string {
	return "task \"" + module + "\" \"" + name + "\" {\n" + strings.ReplaceAll(body, ";", "\n") + "\n}\n"
}

func dirStorage(name, more string) string {
	return shortTask("storage", name, `type = "dir"; content = ["backup"];`+more)
}

func jobTo(name, storage string) string {
	return shortTask("backup_job", name, `schedule = "01:00"; all = true; storage = "`+storage+`"`)
}

func (s *site) listFourthNode() {
	s.inventory = strings.TrimSuffix(s.inventory, "}\n") + "node \"pve4\" { address = \"192.0.2.14\" }\n}\n"
}

func TestOneMistakeGivesOneMessage(t *testing.T) {
	badStorage := dirStorage("dumps", `path = "/srv/dumps"; nodes = ["pve4"]`)
	badUser := shortTask("user", "ann", `id = "ann@pve"; groups = ["nobody"]`)
	acl := func(user string) string {
		return shortTask("acl", "rights", `path = "/"; roles = ["PVEAuditor"]; users = ["`+user+`"]`)
	}
	onThreeNodes(t, func(s *site) {
		s.listFourthNode()
		for _, tt := range []struct {
			name, tasks, follows string
			saw                  []string
		}{
			{"a storage", badStorage + jobTo("j", "dumps"), "j +not planned: it depends on task \"dumps\"", []string{"pve4"}},
			{"another storage", badStorage + jobTo("j", "dumps2"), "", []string{"pve4", "no storage dumps2"}},
			{"a user", badUser + acl("ann@pve"), "rights +not planned: it depends on task \"ann\"", []string{"no group nobody"}},
			{"another user", badUser + acl("joann@pve"), "", []string{"no group nobody", "no user joann@pve"}},
			{
				"a chain", badUser + shortTask("api_token", "t", `id = "ann@pve!ci"`) +
					shortTask("acl", "rights", `path = "/"; roles = ["PVEAuditor"]; tokens = ["ann@pve!ci"]`),
				"rights +not planned: it depends on task \"ann\"", []string{"no group nobody"},
			},
			{
				"a mistake of its own", badUser + shortTask("pool", "web", `storages = ["nope"]`),
				"", []string{"no group nobody", "no storage nope"},
			},
		} {
			s.declare(tt.tasks)
			out := s.expect(engine.ExitRefused, "plan", "-i", s.dir)
			require.Regexp(s.t, tt.follows, out, tt.name)
			require.Equal(s.t, len(tt.saw), strings.Count(out, "saw: "), "%s\n%s", tt.name, out)
			for _, saw := range tt.saw {
				require.Regexp(s.t, "saw: .*"+saw, out, tt.name)
			}
		}
	})
}
