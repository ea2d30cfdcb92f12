package incident

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnAgentIsForgottenOnlyWhenItCouldHaveAnswered(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*world)
		forgotten bool
	}{
		"it was turned off":   {meanwhile: func(*world) {}, forgotten: true},
		"its VM is backed up": {meanwhile: func(w *world) { w.report.GuestList[1].Lock = "backup" }},
		"its VM is paused":    {meanwhile: func(w *world) { w.report.GuestList[1].Status = "paused" }},
		"its VM is stopped":   {meanwhile: func(w *world) { w.pve2.text["i_running"] = "" }},
		"its VM is on a node that is not read": {meanwhile: func(w *world) {
			w.moveWeb()
			w.pve1.Err = errors.New("no route")
		}},
	} {
		w := newWorld()
		mark := w.read(0).Baseline()
		w.pve2.text["i_agents"] = ""
		c.meanwhile(w)
		mark = mark.Follow(w.read(100))

		later := newWorld()
		later.moveWeb()
		require.Equal(t, c.forgotten, len(Find(mark, later.read(200), later.run)) == 0, name)
	}
}

func TestALockDoesNotEndTheDoubtAboutAnAgent(t *testing.T) {
	doubts, err := find(nil, (*world).moveWeb)
	require.NoError(t, err)
	for name, c := range map[string]struct {
		lock, agents, running string
		open                  bool
	}{
		"moved again":             {lock: "migrate", running: "vm:101", open: true},
		"it answers in a backup":  {lock: "backup", running: "vm:101", agents: "vm101"},
		"still silent, and found": {running: "vm:101"},
		"stopped":                 {},
	} {
		w := newWorld()
		w.moveWeb()
		w.report.GuestList[1].Lock, w.pve1.text["i_agents"], w.pve1.text["i_running"] = c.lock, c.agents, c.running
		require.Equal(t, c.open, w.read(3700).LeavesOpen(doubts[0]), name)
	}
}
