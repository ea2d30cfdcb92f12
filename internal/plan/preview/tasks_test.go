package preview_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/stretchr/testify/assert"
	"github.com/zclconf/go-cty/cty"
)

func TestATaskIsInDoubtAfterOneThatChangesTheSameThing(t *testing.T) {
	busy := func(module, host, name string) preview.Task {
		args := cty.ObjectVal(map[string]cty.Value{"name": cty.StringVal(name)})
		return preview.Task{Module: module, Hosts: []string{host}, Args: args, Changes: true, IsCommand: module == "run", Drains: module == "drain"}
	}
	idle := func(module, host, name string) preview.Task {
		task := busy(module, host, name)
		task.Changes, task.IdleOnSomeHost = false, true
		return task
	}
	for name, c := range map[string]struct {
		first, second preview.Task
		doubted       bool
	}{
		"stop, then start":         {busy("service", "a", "cron"), idle("service", "a", "cron"), true},
		"a file, then a line":      {busy("file", "a", "/x"), idle("line", "a", "/x"), true},
		"a setting without a name": {busy("sysctl", "a", ""), idle("sysctl", "a", ""), true},
		"after a command":          {busy("run", "a", ""), idle("service", "a", "cron"), true},
		"a shared file":            {busy("file", "a", "/etc/pve/x"), busy("file", "b", "/etc/pve/x"), true},
		"shut down, then move":     {busy("guest", "a", ""), idle("migrate", "b", "100"), true},
		"move, then drain":         {busy("migrate", "a", "100"), busy("drain", "b", ""), true},
		"another service":          {busy("service", "a", "cron"), idle("service", "a", "ssh"), false},
		"another host":             {busy("service", "a", "cron"), idle("service", "b", "cron"), false},
		"after nothing":            {idle("service", "a", "cron"), idle("service", "a", "cron"), false},
		"two commands":             {busy("run", "a", ""), busy("run", "a", ""), false},
		"methods of a guest":       {busy("guest", "a", ""), idle("guest", "a", ""), false},
	} {
		ctx := new(preview.Tracker).In(t.Context())
		var first, second preview.Call
		preview.Planned(first.In(ctx), []preview.Task{c.first})
		preview.Planned(second.In(ctx), []preview.Task{c.second})
		assert.Empty(t, first.Doubt, name)
		assert.Equal(t, c.doubted, second.Doubt != "", name)
	}
}
