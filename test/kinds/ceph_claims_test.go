package kinds_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

func TestScenarioNoTaskRemovesWhatAnotherDeclaresOfCeph(t *testing.T) {
	t.Parallel()
	task := func(module, name string, lines ...string) string {
		return fmt.Sprintf("task %q %q {\n%s\n}\n", module, name, strings.Join(lines, "\n"))
	}
	removal := func(module string, lines ...string) string {
		return task(module, "gone", append(lines, `ensure = "absent"`)...)
	}
	whole := func(lines ...string) string {
		return task("ceph_init", "kept", append(lines, `network = "192.0.2.0/24"`)...)
	}
	const disk = "disk {\nnode = \"pve4\"\ndevice = \"/dev/disk/by-id/ata-D4\"\n}"
	command := task("command", "between", `run = "true"`)
	synctest.Test(t, func(t *testing.T) {
		s := newCephSite(t, 4)
		defer s.close()
		s.inventory = regexp.MustCompile(`osds = .*\n`).ReplaceAllString(s.inventory, "")
		s.applied(task("ceph_mon", "all") + task("ceph_pool", "spare", "pg_num = 8"))
		noPool := removal("ceph_pool", `name = "spare"`, `destroy = "spare"`)
		noOSD := removal("ceph_osd", "ids = ["+strings.TrimSpace(s.shell("ceph osd ls-tree pve4"))+"]")
		noMonitor := removal("ceph_mon", `nodes = ["pve4"]`)
		for _, row := range []struct{ kept, gone string }{
			{whole(`pool "spare" {}`), noPool},
			{task("ceph_pool", "spare"), noPool},
			{whole(disk), noOSD},
			{task("ceph_osd", "kept", disk), noOSD},
			{whole("mons = cluster.lab.nodes"), noMonitor},
			{task("ceph_mon", "kept"), noMonitor},
			{whole(`mgrs = ["pve1", "pve2"]`), removal("ceph_mgr", `nodes = ["pve2"]`)},
		} {
			for tasks, want := range map[string]int{
				row.kept: 0, whole() + row.gone: 0, row.gone + row.kept: engine.ExitRefused, row.kept + command + row.gone: engine.ExitRefused,
			} {
				code, out := s.planOf(tasks)
				require.Equal(t, want, code, tasks+out)
			}
		}
		for kept, gone := range map[string]string{
			whole(`pool "spare" {}`): noPool, task("ceph_pool", "spare"): noPool, task("ceph_pool", "kept", `name = "spare"`): noPool,
			whole(strings.Replace(disk, `"pve4"`, "cluster.lab.pve4", 1)): noOSD, whole("mons = cluster.lab.nodes"): noMonitor,
			task("ceph_mon", "kept"): noMonitor,
		} {
			code, out := s.planOf(gone + "}\nrunbook \"other\" {\ncluster = cluster.lab\n" + kept)
			require.Equal(t, engine.ExitRefused, code, kept+out)
		}
	})
}

func TestScenarioNoScriptRemovesWhatTheSiteDeclaresOfCeph(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCephSite(t, 4)
		defer s.close()
		s.inventory = regexp.MustCompile(`osds = .*\n`).ReplaceAllString(s.inventory, "")
		s.applied("task \"ceph_mon\" \"all\" {}\ntask \"ceph_pool\" \"spare\" { pg_num = 8 }\n")
		s.inventory += "runbook \"gone\" { script = \"gone.lua\" }\nrunbook \"kept\" { script = \"kept.lua\" }\n"
		write := func(name, code string) string {
			path := filepath.Join(s.dir, name)
			require.NoError(t, os.WriteFile(path, []byte(code), 0o600))
			return path
		}
		const (
			other  = `task "command" "other" { run = "true" }` + "\n"
			disk   = `disk = { { node = "pve4", device = "/dev/disk/by-id/ata-D4" } }`
			noPool = `task("ceph_pool", { name = "spare", destroy = "spare", ensure = "absent" })`
		)
		for _, row := range []struct{ gone, inHCL, inLua string }{
			{noPool, `task "ceph_pool" "spare" {}`, `task("ceph_pool", { name = "spare" })`},
			{
				strings.Replace(noPool, `"absent"`, `args.ensure or "absent"`, 1), `task "ceph_pool" "spare" {}`,
				`task("ceph_init", { network = "192.0.2.0/24", pool = { { name = "spare" } } })`,
			},
			{
				`task("ceph_mon", { nodes = { "pve4" }, ensure = "absent" })`, `task "ceph_mon" "all" { nodes = cluster.lab.nodes }`,
				`task("ceph_mon", { nodes = { "pve4" } })`,
			},
			{
				`task("ceph_osd", { ids = { ` + strings.TrimSpace(s.shell("ceph osd ls-tree pve4")) + ` }, ensure = "absent" })`,
				"task \"ceph_osd\" \"all\" {\ndisk {\nnode = \"pve4\"\ndevice = \"/dev/disk/by-id/ata-D4\"\n}\n}", `task("ceph_osd", { ` + disk + ` })`,
			},
		} {
			file := write("gone.lua", row.gone)
			write("kept.lua", "")
			s.declare(other)
			s.expect(0, "plan", "gone", "-i", s.dir)

			s.declare(row.inHCL + "\n")
			s.expect(engine.ExitRefused, "apply", "gone", "-i", s.dir, "--auto-approve")
			s.expect(engine.ExitRefused, "run", file, "-i", s.dir, "--auto-approve")

			s.declare(other)
			write("kept.lua", row.inLua)
			s.expect(engine.ExitRefused, "plan", "gone", "-i", s.dir)
		}
		require.Contains(t, s.shell("ceph osd pool ls"), "spare")

		// The site does not show which access a script file grants.
		s.expect(engine.ExitRefused, "run", write("revoke.lua", `task("accounts_complete", {})`), "-i", s.dir, "--auto-approve")
	})
}
