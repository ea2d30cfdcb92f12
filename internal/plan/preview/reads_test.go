package preview_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/stretchr/testify/assert"
)

func TestAReadIsInDoubtAfterTheChangesThatReachIt(t *testing.T) {
	reads := map[string]preview.Read{
		"host":        {Source: preview.Host, Subject: preview.Subject{Host: "pve1"}, Path: "/etc/motd"},
		"other host":  {Source: preview.Host, Subject: preview.Subject{Host: "pve2"}, Path: "/etc/motd"},
		"command":     {Source: preview.Host, Subject: preview.Subject{Host: "pve2"}, IsCommand: true},
		"shared file": {Source: preview.Host, Subject: preview.Subject{Host: "pve2"}, Path: "/etc/pve/storage.cfg"},
		"guest":       {Source: preview.Guest, Subject: preview.Subject{Guest: 100}},
		"other guest": {Source: preview.Guest, Subject: preview.Subject{Guest: 101}},
		"config":      {Source: preview.GuestConfig, Subject: preview.Subject{Guest: 100}},
		"cluster":     {Source: preview.Cluster},
		"server":      {Source: preview.Server},
	}
	onNode := preview.Effect{Hosts: []string{"pve1"}}
	for name, c := range map[string]struct {
		about   preview.Subject
		effect  preview.Effect
		doubted []string
	}{
		"a task":    {preview.Subject{}, onNode, []string{"host", "command", "shared file", "guest", "other guest", "config", "cluster", "server"}},
		"a guest":   {preview.Subject{Guest: 100}, onNode, []string{"command", "shared file", "guest", "cluster", "server"}},
		"a request": {preview.Subject{}, preview.Effect{}, []string{"command", "shared file", "server"}},
	} {
		var tracker preview.Tracker
		call := &preview.Call{Subject: c.about}
		preview.Skip(call.In(tracker.In(t.Context())), c.effect)
		var doubted []string
		for what, read := range reads {
			assert.Empty(t, new(preview.Tracker).Doubt(read))
			if tracker.Doubt(read) != "" {
				doubted = append(doubted, what)
			}
		}
		assert.ElementsMatch(t, c.doubted, doubted, name)
	}
}
