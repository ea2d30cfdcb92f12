package preview

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAReadIsInDoubtAfterTheChangesThatReachIt(t *testing.T) {
	reads := map[string]Read{
		"host":        {Source: Host, Subject: Subject{Host: "pve1"}, Path: "/etc/motd"},
		"other host":  {Source: Host, Subject: Subject{Host: "pve2"}, Path: "/etc/motd"},
		"command":     {Source: Host, Subject: Subject{Host: "pve2"}, IsCommand: true},
		"shared file": {Source: Host, Subject: Subject{Host: "pve2"}, Path: "/etc/pve/storage.cfg"},
		"guest":       {Source: Guest, Subject: Subject{Guest: 100}},
		"other guest": {Source: Guest, Subject: Subject{Guest: 101}},
		"config":      {Source: GuestConfig, Subject: Subject{Guest: 100}},
		"cluster":     {Source: Cluster},
		"server":      {Source: Server},
	}
	onNode := Effect{Hosts: []string{"pve1"}}
	for name, c := range map[string]struct {
		about   Subject
		effect  Effect
		doubted []string
	}{
		"a task":    {Subject{}, onNode, []string{"host", "command", "shared file", "guest", "other guest", "config", "cluster", "server"}},
		"a guest":   {Subject{Guest: 100}, onNode, []string{"command", "shared file", "guest", "cluster", "server"}},
		"a request": {Subject{}, Effect{}, []string{"command", "shared file", "server"}},
	} {
		var tracker Tracker
		call := &Call{Subject: c.about}
		Skip(call.In(tracker.In(t.Context())), c.effect)
		var doubted []string
		for what, read := range reads {
			assert.Empty(t, new(Tracker).Doubt(read))
			if tracker.Doubt(read) != "" {
				doubted = append(doubted, what)
			}
		}
		assert.ElementsMatch(t, c.doubted, doubted, name)
		tracker.PlanIsBinding = true
		assert.Empty(t, tracker.Doubt(reads["command"]), name)
	}
}
