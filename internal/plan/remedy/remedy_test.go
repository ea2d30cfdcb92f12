package remedy_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/stretchr/testify/require"
)

func named(name string) *module.Refusal {
	return module.WithOverride(&module.Refusal{Problem: name}, permit.Accept(name))
}

func offering(kind, argument string) *module.Refusal {
	return &module.Refusal{Choices: []module.Choice{{Kind: kind, Arguments: argument, Preferred: true}}}
}

func TestMergeKeepsWhatTheCommandHad(t *testing.T) {
	r := remedy.Merge(module.Refusals{
		named("links:pve2:1"), named("links:pve2:1"),
		offering("shutdown", `guests={ "200" = "shutdown", "201" = "leave" }`),
		offering("migrate_with_disks", `guests={ "200" = "migrate_with_disks", "201" = "migrate_with_disks" }`),
		offering("min_free_root", "min_free_root=100"), offering("min_free_root", "min_free_root=900"),
		offering("hold", `hold=["a"]`), offering("hold", `hold=["b", "a"]`),
	}, nil, remedy.Invocation{
		Again: "pxrun plan up", Accept: []string{"time:*"}, Arguments: []string{"soak=1m", "hold=a", "may_stop=7,8"},
		Runbook: "up", BuiltIn: true, Today: time.Date(2027, 1, 1, 12, 0, 0, 0, time.Local),
	})
	require.Equal(t, `pxrun plan up --arg soak=1m --accept 'time:*' --accept links:pve2:1 `+
		`--arg 'guests={ "200" = "shutdown", "201" = "migrate_with_disks" }' --arg 'hold=["a", "b"]' `+
		`--arg 'may_stop=["7", "8"]' --arg min_free_root=100`, r.Command)
	require.Contains(t, r.Site, `accept "links:pve2:1" {
  reason = "known problem" # say why
  until  = "2027-01-31"
}
defaults "up" {
  guests        = { "200" = "shutdown", "201" = "migrate_with_disks" }
`)
}

func TestASelectionOfGuestsIsNotAdvisedAsADefault(t *testing.T) {
	for _, selection := range []string{"guests=[210]", "guests=210,211"} {
		in := remedy.Invocation{Again: "pxrun plan guest_upgrade", Arguments: []string{selection}, Runbook: "guest_upgrade", BuiltIn: true}
		r := remedy.Merge(module.Refusals{named("gate_tag:db")}, nil, in)
		require.Contains(t, r.Command, selection)
		require.NotContains(t, r.Site, "defaults")
	}
}

func TestARewordedOverrideKeepsItsNamesAndAReplacedOneDoesNot(t *testing.T) {
	r := module.WithOverride(&module.Refusal{}, permit.Join(", or ", permit.Accept("time:pve1"), permit.Set("force", true)))
	r.Override = "--accept time:pve1, or --arg hurry=true"
	require.Equal(t, []string{"time:pve1"}, remedy.Merge(module.Refusals{r}, nil, remedy.Invocation{}).Accept)
	module.Offer(r, permit.Set("force", true))
	require.Nil(t, remedy.Merge(module.Refusals{r}, nil, remedy.Invocation{}))
}

func TestObstaclesAreListedOnce(t *testing.T) {
	fatal := &module.Refusal{Problem: "pmxcfs:pve1", Fix: "restart it"}
	require.Nil(t, remedy.Merge(module.Refusals{fatal}, nil, remedy.Invocation{}))
	silent := []remedy.Obstacle{{Host: "nas", Saw: "timeout"}, {Host: "nas", Saw: "timeout"}}
	r := remedy.Merge(module.Refusals{fatal, named("offline:pve3"), fatal}, silent, remedy.Invocation{Resume: "pxrun resume R"})
	require.Equal(t, []string{"pmxcfs:pve1: restart it", "nas: timeout"}, lists.Map(r.Obstacles, remedy.Obstacle.String))
	require.Equal(t, "pxrun resume R --accept offline:pve3", r.Command)
}

func TestPreferTakesOneHarmlessAlternative(t *testing.T) {
	stop, restart := permit.Set("policy", "shutdown"), permit.Set("containers", "restart_container")
	for offer, want := range map[permit.Permission][]string{
		permit.Join(", or ", restart, stop):                    {"containers"},
		permit.Join(", ", restart, stop):                       {"containers", "policy"},
		permit.Join("; or ", permit.Set("wipe", "disk"), stop): {"policy"},
		permit.Set("guests", "lose"):                           nil,
		permit.Attribute("min_free_root"):                      nil,
	} {
		got := remedy.FirstOfferable(offer.Settings(), func(string) bool { return true })
		require.Equal(t, want, lists.Map(got, func(s permit.Setting) string { return s.Attribute }), offer.String())
	}
}

func TestSiteTextGoesWhereItTakesEffect(t *testing.T) {
	for want, in := range map[string]remedy.Invocation{
		`^defaults "up" {`:                {BuiltIn: true, Schedule: "night"},
		`^# Set in the existing block`:    {BuiltIn: true, HasDefaults: true},
		`^# Set in the arguments of sche`: {BuiltIn: true, Schedule: "night", ScheduleSets: []string{"policy"}},
		`"night":\narguments = {`:         {Schedule: "night", Cluster: "prod"},
		`{\n  cluster = cluster.prod\n`:   {BuiltIn: true, Schedule: "night", Cluster: "prod", SharedSchedule: true, ScheduleSets: []string{"policy"}},
		`only cluster prod`:               {Cluster: "prod", SharedRunbook: true},
		`"up":\ndefault = "shutdown"`:     {},
	} {
		in.Runbook = "up"
		require.Regexp(t, want, remedy.Merge(module.Refusals{offering("shutdown", "policy=shutdown")}, nil, in).Site)
	}
}

func TestAScriptGetsNoArgumentsOfTheRunbooksThatItCalls(t *testing.T) {
	r := remedy.Merge(module.Refusals{offering("shutdown", "policy=shutdown"), named("time:pve1")}, nil, remedy.Invocation{Script: true})
	require.Equal(t, "--accept time:pve1", r.Flags)
	require.Len(t, r.Obstacles, 1)
}

func TestAnUnreadNodeLeadsToNoGuestPolicy(t *testing.T) {
	refused := module.Refusals{offering("shutdown", `guests={ "200" = "shutdown" }`), named("reachable:pve2")}
	require.NotNil(t, remedy.Merge(refused[:1], nil, remedy.Invocation{}))
	require.Nil(t, remedy.Merge(refused, nil, remedy.Invocation{}))
}

func TestTheFixComesFirstAndTheAcceptanceLast(t *testing.T) {
	iso := offering("shutdown", `guests={ "101" = "shutdown" }`)
	iso.Problem, iso.Fix = "guest:vm101", "eject"
	in := remedy.Invocation{Again: "again", BuiltIn: true, Risk: func(string) string { return "fenced" }}
	r := remedy.Merge(module.Refusals{named("links:pve3:1"), iso}, nil, in)
	require.Len(t, r.Options, 2)
	require.Empty(t, r.Options[0].Accept)
	require.Equal(t, r.Command, r.Options[1].Command)
	require.NotContains(t, r.Options[1].Site, "guests")
	require.Regexp(t, `(?s)eject.*rollback.*again --arg.*fenced\n +again --accept`, strings.Join(remedy.LinesWith(r, "rollback"), "\n"))
}

func TestNoRemedyAcceptsAnOutage(t *testing.T) {
	const driver = "next_boot:pve1:dkms:r8125"
	full := offering("min_free_root", "min_free_root=1")
	full.Problem = "disk:pve1:/+critical"
	r := remedy.Merge(module.Refusals{named(driver), full}, nil, remedy.Invocation{Again: "again"})
	require.Len(t, r.Obstacles, 2)
	require.Equal(t, &remedy.Remedy{Obstacles: r.Obstacles}, r)

	r = remedy.Merge(module.Refusals{named("time:pve1")}, nil, remedy.Invocation{Accept: []string{driver}})
	require.Contains(t, r.Accept, driver, "the user has typed it")
	require.NotContains(t, r.Site, driver)
}

func TestARemedyOfAnEarlierReleaseIsOfferedOnlyIfItIsSafe(t *testing.T) {
	for name, offers := range map[string]int{"time:pve1": 1, "cannot_start:vm212": 0} {
		var r remedy.Remedy
		require.NoError(t, json.Unmarshal([]byte(`{"accept":["`+name+`"],"command":"pxrun resume R --accept `+name+`"}`), &r))
		require.Len(t, r.Offers(), offers, name)
	}
}

func TestAShutdownIsOfferedBeforeOvercommit(t *testing.T) {
	const stop = `guests={ "206" = "shutdown" }`
	short := offering("overcommit", "overcommit=true")
	short.Choices = append(short.Choices, module.Choice{Kind: "shutdown", Arguments: stop})
	r := remedy.Merge(module.Refusals{short}, nil, remedy.Invocation{Runbook: "up", BuiltIn: true})
	require.Equal(t, [][]string{{stop}, {"overcommit=true"}}, lists.Map(r.Options, func(o remedy.Option) []string { return o.Arguments }))
	require.Equal(t, r.Site, r.Options[1].Site, "the second option does not build on the first")
}
