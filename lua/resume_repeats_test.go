package lua_test

import (
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/stretchr/testify/require"
)

func (r *recordedRun) announcedRepeats() []resume.Item {
	return lists.Filter(r.items, func(item resume.Item) bool { return item.Action == resume.StartOver })
}

func TestAResumeAnnouncesRepeatsThatItsDryRunCannotReach(t *testing.T) {
	for _, work := range []string{
		`h:run("wipe")`,
		`parallel({1}, function() h:run("wipe") end)`,
		`step("s", function() h:run("once") end) h:run("wipe")`,
	} {
		src := `if h:run("show x").stdout == "yes" then ` + work + ` end h:run("die")`
		r := killedElsewhere(t, src)
		first := slices.IndexFunc(r.journal, func(e replay.Entry) bool { return e.Kind == replay.ChangeDone })
		r.journal[first].Value = "" // This is how a secret output is recorded.
		_, err := r.process(src)
		require.NoError(t, err, work)
		require.Equal(t, []string{"show x", "wipe", "die"}, r.changes, work)
		require.Len(t, r.announcedRepeats(), 2, work)
	}
}

func TestAStepThatIsReopenedDuringTheRunRepeatsNoFinishedCommand(t *testing.T) {
	const src = `local ok, out = pcall(step, "a", function() h:run("need ready") return h:run("show x").stdout end)
		step("b", function() if out == "yes" then h:query("get x") end h:run("wipe") end)`
	r := newRecordedRun(t, "x")
	_, err := r.process(src)
	require.NoError(t, err)
	r.flags["ready"] = true
	_, err = r.process(src)
	require.NoError(t, err)
	require.Empty(t, r.announcedRepeats())
	require.Equal(t, []string{"wipe", "need ready", "show x"}, r.changes)
}
