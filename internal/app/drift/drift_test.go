package drift

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/existing"
	"github.com/stretchr/testify/require"
)

func redact(text string) string { return strings.ReplaceAll(text, "hunter2", secret.Masked) }

func texts(all []Difference) (lines []string) {
	for _, d := range all {
		lines = append(lines, d.Text())
	}
	return lines
}

func TestAChangeIsReadBackwards(t *testing.T) {
	type fields = map[string]any
	for want, c := range map[string]module.Change{
		`pool/vms: size is "2", declared "3"`:      {Before: fields{"size": 2, "pg": 8}, After: fields{"size": 3, "pg": 8}},
		`pool/vms: note is "a", declared not set`:  {Before: fields{"note": "a"}, After: fields{}},
		`pool/vms: content is "a", declared "b"`:   {Before: "a", After: "b"},
		`pool/vms: url differs`:                    {Before: fields{"url": "x/old"}, After: fields{"url": "x/hunter2"}},
		`pool/vms: key differs`:                    {After: fields{"key": secret.Masked}},
		`pool/vms: password differs`:               {Before: fields{"password": "old"}, After: fields{}},
		`pool/vms: changed; apply would repair it`: {Summary: "repair it", Before: fields{"state": "half made"}},
		`pool/vms: unwanted; apply would drop it`:  {Summary: "drop it", Action: module.Delete, Before: fields{"key": "k"}},

		`pool/vms on pve1: missing; apply would add it`: {Summary: "add it", Action: module.Create, AboutHost: true},
		`pool/vms: missing; apply would ask pve1`:       {Summary: "ask pve1", Action: module.Create},
	} {
		c.ID, c.Host = "pve1/pool/vms", "pve1"
		require.Equal(t, []string{want}, texts(differences(Place{}, c, redact)))
	}
}

func TestAListIsQuotedOnce(t *testing.T) {
	d := Difference{Object: "rule", Field: "resources", Found: `["vm:1","vm:2"]`, Declared: "[a\n"}
	require.Equal(t, `rule: resources is ["vm:1","vm:2"], declared "[a\n"`, d.Text())
}

func TestWhatIsUnknownIsNeverNoDrift(t *testing.T) {
	for code, h := range map[int]engine.HostPlan{
		engine.ExitUnreachable: {Error: "no route", Unreachable: true},
		engine.ExitRefused:     {Error: "no", Refused: module.Refusals{{}}},
		engine.ExitFailed:      {Deferred: "it needs an output"},
		engine.ExitChanges:     {Changes: []module.Change{{ID: "a"}}},
		engine.ExitDone:        {Changes: []module.Change{{Imperative: true}, {Asks: true}, {CacheOnly: true}}},
	} {
		var r Report
		r.host(Place{Task: "site/a"}, h, redact)
		require.Equal(t, code, r.ExitCode())
	}
	var r Report
	r.AddUndeclared("lab", nil, []existing.Listing{{Module: "user", Err: errors.New("hunter2 is wrong")}}, redact)
	require.Equal(t, []Unknown{{Place{Cluster: "lab", Module: "user"}, secret.Masked + " is wrong", failed}}, r.Unknown)
}

func TestOnlyWhatWasReadCanBeGone(t *testing.T) {
	onHost := Difference{Place: Place{Task: "site/a", Module: "file", Host: "pve1"}, Kind: Missing, Object: "a"}
	stray := Difference{Place: Place{Cluster: "lab", Module: "user"}, Kind: Undeclared, Object: "user/x"}
	now := time.Unix(1, 0).UTC()
	first, news := State{}.Next(&Report{Differences: []Difference{onHost, stray}}, now)
	require.Equal(t, News{New: []Difference{onHost, stray}}, news)
	first = reloaded(first)
	for unread, gone := range map[Place][]Difference{
		{}:                               nil,
		onHost.Place:                     {stray},
		{Task: "site/a"}:                 {stray},
		{Task: "site/a", Host: "pve2"}:   {onHost, stray},
		{Task: "site/b"}:                 {onHost, stray},
		stray.Place:                      {onHost},
		{Cluster: "lab", Host: "pve1"}:   {onHost},
		{Cluster: "lab", Module: "pool"}: {onHost, stray},
	} {
		next, news := first.Next(&Report{Unknown: []Unknown{{Place: unread}}}, now.Add(time.Hour))
		require.Equal(t, News{Gone: gone, Unreadable: true}, news, unread)
		require.Equal(t, now, next.Complete)
	}
}

func TestManyDifferencesAreEachReportedOnceAndStaySmall(t *testing.T) {
	var r Report
	for i := range maxKnown + maxMore + 9 {
		long := strings.Repeat("x", 2000)
		r.Differences = append(r.Differences, Difference{Kind: Changed, Object: fmt.Sprint(i), Field: "f", Found: long, Declared: long})
	}
	r.Differences[0].Found = "the content\nof a file"
	state, news := State{}.Next(&r, time.Unix(1, 0))
	require.Len(t, news.New, maxKnown+maxMore)
	var b schedule.Board
	state.Store(&b, "n")
	require.Less(t, len(b.Drift("n")), 100<<10)
	require.NotContains(t, b.Drift("n"), "content")
	state, news = state.Next(&r, time.Unix(2, 0))
	require.Zero(t, news)
	state, news = state.Next(&Report{}, time.Unix(3, 0))
	require.Len(t, news.Gone, maxKnown)
	require.Equal(t, maxMore, news.MoreGone)
	require.Zero(t, state.Count())
}

func TestEachUnknownPartIsReportedOnce(t *testing.T) {
	a, b := Unknown{Place: Place{Task: "site/a"}}, Unknown{Place: Place{Task: "site/b"}}
	var state State
	for i, step := range []struct {
		unknown []Unknown
		want    News
	}{
		{[]Unknown{a}, News{Unreadable: true}}, {[]Unknown{a}, News{}}, {[]Unknown{a, b}, News{Unreadable: true}},
		{[]Unknown{b}, News{}}, {nil, News{Readable: true}}, {nil, News{}},
	} {
		var news News
		state, news = state.Next(&Report{Unknown: step.unknown}, time.Unix(1, 0))
		require.Equal(t, step.want, news, i)
	}
}

func TestAFindingIsOneWhileItsTextChangesAndIsNotGoneWhileUnread(t *testing.T) {
	old := finding.Finding{Subject: "job", Task: "site/job", State: finding.Failing, Text: "failed 2 times"}
	now, later := time.Unix(1, 0), old
	later.Text = "failed 3 times"
	state, news := State{}.Next(&Report{Findings: []finding.Finding{old}}, now)
	require.Equal(t, News{NewFindings: []finding.Finding{old}}, news)
	state, news = state.Next(&Report{Findings: []finding.Finding{later}}, now)
	require.Zero(t, news)
	state, news = state.Next(&Report{Unknown: []Unknown{{Place: Place{Task: "site/job", Module: "replication"}}}}, now)
	require.Equal(t, News{Unreadable: true}, news)
	state = reloaded(state)
	require.Equal(t, "1 finding, 1 unknown", state.Summary())
	_, news = state.Next(&Report{}, now)
	require.Equal(t, []finding.Finding{later}, news.GoneFindings)
}

func reloaded(s State) State {
	var b schedule.Board
	s.Store(&b, "n")
	return Load(&b, "n")
}

func TestADamagedStateIsEmpty(t *testing.T) {
	var b schedule.Board
	b.SetDrift("n", `{"more":["0a"],"unknowns":"x"}`)
	require.Zero(t, Load(&b, "n"))
}
