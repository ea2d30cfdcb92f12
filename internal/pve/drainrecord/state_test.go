package drainrecord

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTheStateFollowsFromTheReads(t *testing.T) {
	record := &Record{Run: "R", Since: 100, Guests: []Guest{{SID: "vm:100", Fate: rolling.Moves}, {SID: "vm:101", Fate: rolling.Stays}}}
	const reboot = "dpkg 120\nsent_at 130\nsent_boot_id a\nnow 131\n"
	for reads, want := range map[string]nodestate.State{
		"dpkg 50\nrunning vm:100 vm:101":                   nodestate.Draining,
		"dpkg 50\nrunning vm:101":                          nodestate.Drained,
		"dpkg 50\nrunning vm:100\nsent_at 130":             nodestate.Drained,
		"dpkg 50\nbegun 110 k R":                           nodestate.Drained,
		"dpkg 50\nbegun 10 k OLD\nback 40":                 nodestate.Drained,
		"dpkg 120\nmanual yes":                             nodestate.Drained,
		"dpkg 120\nbegun 10 k OLD\nback 40":                nodestate.Upgraded,
		reboot + "boot_id a":                               nodestate.Rebooting,
		reboot + "boot_id b":                               nodestate.Upgraded,
		"dpkg 150\nbegun 110 k R\nback 140":                nodestate.RolledBack,
		"dpkg 150\nbegun 110 k R\nback 140\nrestoring yes": nodestate.HalfInstalled,
	} {
		f := parseState(reads)
		f.Record = record
		assert.Equal(t, want, f.State(true), reads)
	}
	assert.Equal(t, nodestate.Installing, Facts{Installing: true, Unfinished: true}.State(false))
	assert.Equal(t, nodestate.InService, Facts{Record: &Record{InPlace: true}}.State(false))
	assert.Equal(t, nodestate.Unknown, Facts{Record: record, Unread: true}.State(false))
}

func TestNodesInServiceShowOnlyTheCurrentUpgrade(t *testing.T) {
	a := Facts{Node: "a", PackagesChanged: 20, Upgrade: Upgrade{Run: "R", Began: 10, HasArchives: true}}
	back := Facts{Node: "b", PackagesChanged: 50, Upgrade: Upgrade{Run: "R", Began: 30, RolledBack: 40, HasArchives: true}}
	newer := Facts{Node: "a", PackagesChanged: 70, Upgrade: Upgrade{Run: "NEW", Began: 60}}
	silent := Facts{Node: "b", Silent: true}
	journal := nodestate.Nodes{{Name: "b", State: nodestate.Rebooting, OutOfService: true, Run: "R"}}

	assert.Equal(t, "a: in service; b: unknown, not responding", States([]Facts{a, silent}, nil).Text())
	assert.Equal(t, "a: upgraded, in service", States([]Facts{a}, nil, "R").Text())
	assert.Equal(t, "a: upgraded, in service; b: rebooting, out of service, not responding", States([]Facts{a, silent}, journal).Text())
	assert.Equal(t, "a, b: in service", States([]Facts{newer, back}, nil).Text())
	assert.Equal(t, nodestate.Nodes{{Name: "a", State: nodestate.Upgraded, Rollback: "R"}, {Name: "b", State: nodestate.RolledBack}},
		States([]Facts{a, back}, nil))
}

// The shell undos depend on these bytes, including the order of the fields.
func TestStoredFates(t *testing.T) {
	for word, want := range map[string]Guest{
		"moved":   {Fate: rolling.Moves},
		"ha":      {Fate: rolling.Moves, ByHA: true},
		"stopped": {Fate: rolling.StopsIt},
		"left":    {Fate: rolling.Stays},
		"kept":    {Fate: rolling.Stays, InPlace: true},
		"newer":   {Fate: "newer"},
	} {
		text := `{"run":"R","node":"a","since":1,"home":"","guests":[{"sid":"","guest":"","fate":"` + word + `","to":"b"}]}`
		r, err := Parse([]byte(text))
		require.NoError(t, err)
		want.To = "b"
		assert.Equal(t, []Guest{want}, r.Guests)
		written, err := json.Marshal(r)
		require.NoError(t, err)
		assert.Equal(t, text, string(written))
	}
}
