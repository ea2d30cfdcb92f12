package night_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

func TestAnOldSnapshotDoesNotStandInForANewOne(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.guestsToPatch()
		const take = `local g = cluster():guest(200) assert(g:snapshot("before") and not g:snapshot("before"))`
		for name, source := range map[string]string{
			"take":     take,
			"update":   `local g = cluster():guest(200) g:set({cores = 3}) g:snapshot("before") g:rollback("before")`,
			"hopeful":  `local g = cluster():guest(200) g.host:run("true") g:snapshot("before") g:rollback("before")`,
			"careful":  `local g = cluster():guest(200) if not pcall(function() g:snapshot("before") end) then g:rollback("before") end`,
			"undo":     `cluster():guest(200):delete_snapshot("before") ` + take + ` g:rollback("before")`,
			"keep":     `assert(not cluster():guest(200):snapshot("before"))`,
			"retake":   `cluster():guest(200):delete_snapshot("before") ` + take,
			"command":  `cluster():guest(200).host:run("pct delsnapshot 200 before") ` + take,
			"rollback": `cluster():guest(200):rollback("before")`,
		} {
			n.script(name, source)
		}
		ann := n.laptop("ann")
		tasks := func(kind string) int {
			return strings.Count(ann.ask("pve1", "pvenode task list --vmid 200 --output-format json"), `"`+kind+`"`)
		}
		refused := func(want int, args ...string) string {
			code, out := ann.run(args...)
			require.Equal(t, want, code, out)
			return out
		}
		ann.must("apply", "take", "--auto-approve")

		var refusal string
		for _, command := range []string{"plan update", "apply careful --auto-approve", "apply update --auto-approve"} {
			refusal = refused(engine.ExitRefused, strings.Fields(command)...)
			require.Contains(t, refusal, "old_snapshot:ct200:before")
		}
		require.NotContains(t, ann.ask("pve1", "pct config 200"), "cores: 3")
		ann.must("apply", "keep", "--auto-approve", "--accept", "old_snapshot:ct200:before")
		require.Equal(t, 1, tasks("vzsnapshot"))

		ann.ask("pve1", regexp.MustCompile(`pct delsnapshot \S+ \S+`).FindString(refusal))
		for _, name := range []string{"take", "retake", "command", "rollback"} {
			ann.must("apply", name, "--auto-approve")
		}
		require.Equal(t, 4, tasks("vzsnapshot"))

		// The plan cannot know what the command does, so the run and its resume refuse.
		require.Contains(t, refused(engine.ExitPartly, "apply", "hopeful", "--auto-approve"), "old_snapshot:ct200:before")
		refused(engine.ExitRefused, "resume", "--auto-approve")
		require.Equal(t, 1, tasks("vzrollback"))

		ann.must("apply", "undo", "--auto-approve")
		require.Equal(t, 2, tasks("vzrollback"))
	})
}
