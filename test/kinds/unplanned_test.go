package kinds_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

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
			{"a storage", badStorage + jobTo("j", "dumps"), `"j" +not planned: it depends on task "dumps"`, []string{"pve4"}},
			{"another storage", badStorage + jobTo("j", "dumps2"), "", []string{"pve4", "no storage dumps2"}},
			{"a user", badUser + acl("ann@pve"), `"rights" +not planned: it depends on task "ann"`, []string{"no group nobody"}},
			{"another user", badUser + acl("joann@pve"), "", []string{"no group nobody", "no user joann@pve"}},
			{
				"a chain", badUser + shortTask("api_token", "t", `id = "ann@pve!ci"`) +
					shortTask("acl", "rights", `path = "/"; roles = ["PVEAuditor"]; tokens = ["ann@pve!ci"]`),
				`"rights" +not planned: it depends on task "ann"`, []string{"no group nobody"},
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

func TestAMissingStorageIsRefusedUnlessAnEarlierTaskCanAddIt(t *testing.T) {
	t.Parallel()
	object := func(path, key, values string) string {
		return fmt.Sprintf("task \"api_object\" \"a\" {\npath = %q\nkey = %q\nvalues = { %s }\n}\n", path, key, values)
	}
	const refused, expected = "there is no storage spare", "an earlier task may create a resource that the guest needs"
	earlier := map[string]string{
		"task \"file\" \"a\" {\npath = \"/etc/motd\"\ncontent = \"hello\"\n}\n":  refused,
		object("/pools/spare", "poolid", `comment = "one"`):                      refused,
		object("/storage/spare", "storage", `type = "dir", path = "/srv"`):       expected,
		"task \"command\" \"a\" { run = \"pvesm add dir spare --path /srv\" }\n": expected,
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		for first, want := range earlier {
			for _, need := range []string{`restore_from = "spare"`, "disk \"scsi0\" {\nstorage = \"spare\"\nsize = \"1G\"\n}"} {
				s.declare(first + "task \"vm\" \"db\" {\nid = 310\n" + need + "\n}")
				code, out := s.run("plan", "site", "-i", s.dir)
				require.Contains(t, out, want)
				require.Equal(t, want == expected, code == 0, out)
			}
		}
	})
}
