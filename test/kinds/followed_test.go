package kinds_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

func TestScenarioAdviceThatIsFollowedIsNotRefused(t *testing.T) {
	absent := func(module, id string) string {
		return shortTask(module, "old_"+id, `ensure = "absent"; id = "`+id+`"`)
	}
	at := func(name, path string) string { return dirStorage(name, `path = "/srv/`+path+`"`) }
	iso := shortTask("storage", "se", `type = "dir"; content = ["iso"]; path = "/srv/se"`)
	metrics := func(kind string) string {
		return shortTask("metric_server", "mx", `type = "`+kind+`"; server = "192.0.2.30"; port = 2003; disabled = true`)
	}
	onThreeNodes(t, func(s *site) {
		for _, tt := range []struct{ have, wanted, advice, followed, path, is string }{
			{at("sa", "sa"), at("sa", "a2"), "and add the storage again", absent("storage", "sa") + at("sa", "a2"), "/storage/sa", "a2"},
			{
				at("sb", "sb") + jobTo("j", "sb"), at("sb", "b2") + jobTo("j", "sb"), "(?s)backup job j writes to it.*use another name",
				at("sc", "b2") + jobTo("j", "sc"), "/cluster/backup/j", `"storage":"sc"`,
			},
			{
				"", absent("storage", "sc"), "change the jobs that use the storage",
				jobTo("j", "sb") + absent("storage", "sc"), "/cluster/backup/j", `"storage":"sb"`,
			},
			{
				"", absent("storage", "sb"), "change the jobs that use the storage",
				absent("backup_job", "j") + absent("storage", "sb"), "/cluster/backup", `[]`,
			},
			{"", jobTo("k", "sd"), "put a storage task before", at("sd", "sd") + jobTo("k", "sd"), "/cluster/backup/k", `"sd"`},
			{
				iso, iso + jobTo("m", "se"), "add \"backup\" to the storage's content",
				at("se", "se") + jobTo("m", "se"), "/cluster/backup/m", `"storage":"se"`,
			},
			{
				metrics("graphite"), metrics("influxdb"), "and add it again",
				shortTask("metric_server", "old", `ensure = "absent"; name = "mx"`) + metrics("influxdb"), "/cluster/metrics/server/mx", "influxdb",
			},
			{
				"", shortTask("user", "u", `id = "u@pve"; groups = ["g"]`), "put a user_group task before",
				shortTask("user_group", "g", "") + shortTask("user", "u", `id = "u@pve"; groups = ["g"]`), "/access/groups/g", "u@pve",
			},
		} {
			if tt.have != "" {
				s.declare(tt.have)
				s.expect(0, "apply", "--auto-approve", "-i", s.dir)
			}
			s.declare(tt.wanted)
			require.Regexp(s.t, tt.advice, s.expect(engine.ExitRefused, "plan", "-i", s.dir))
			s.declare(tt.followed)
			s.expect(0, "apply", "--auto-approve", "-i", s.dir)
			require.Contains(s.t, s.shell("pvesh get "+tt.path+" --output-format json"), tt.is)
		}
	})
}
