package certainty_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/assert"
)

func TestDecide(t *testing.T) {
	cause := &certainty.Change{}
	assert.Equal(t, certainty.Certain, certainty.Decide(certainty.Evidence{}))
	assert.Equal(t, certainty.Conditional, certainty.Decide(certainty.Evidence{Cause: cause}))
	assert.Equal(t, certainty.Conditional, certainty.Decide(certainty.Evidence{UnknownCondition: true}))
	assert.Equal(t, certainty.Unknown, certainty.Decide(certainty.Evidence{UnknownArguments: true, UnknownCondition: true, Cause: cause}))
}

func created(host, path string) certainty.Change {
	return certainty.Change{Host: host, OnNode: true, Reach: traits.Listed, Paths: []string{path}}
}

func edited(host, path string) certainty.Change {
	c := created(host, path)
	c.InPlace = true
	return c
}

func file(host, path string) certainty.Reader {
	return certainty.Reader{Host: host, Reach: traits.System, Paths: []string{path}}
}

func TestWhichChangesAffectAReader(t *testing.T) {
	var (
		command      = certainty.Change{Host: "a", OnNode: true, Reach: traits.Anything}
		guestCommand = certainty.Change{Host: "guest", Reach: traits.Anything}
		installation = certainty.Change{Host: "a", OnNode: true, Reach: traits.System}
		setting      = certainty.Change{Host: "a", OnNode: true, Reach: traits.Objects}
		wait         = certainty.Change{Host: "a", Reach: traits.Listed}
		read         = certainty.Reader{Host: "b", Reach: traits.Anything}
		pool         = certainty.Reader{Host: "b", Reach: traits.Objects, ClusterWide: true}
		network      = certainty.Reader{Host: "b", Reach: traits.Objects}
	)
	for name, test := range map[string]struct {
		change  certainty.Change
		reader  certainty.Reader
		affects bool
	}{
		"a command, a file on its host":        {command, file("a", "/x"), true},
		"a command, a file on another host":    {command, file("b", "/x"), false},
		"a command, a shared file":             {command, file("b", "/mnt/pve/nfs/x"), true},
		"a command, an object of the cluster":  {command, pool, true},
		"a command, another node's network":    {command, network, false},
		"a command in a guest, an object":      {guestCommand, pool, false},
		"a command, a task that reads nothing": {command, certainty.Reader{Host: "a"}, false},
		"an installation, a file":              {installation, file("a", "/x"), true},
		"an installation, an object":           {installation, pool, false},
		"an installation, the facts":           {installation, certainty.Facts("a"), true},
		"a setting, a local file":              {setting, file("a", "/x"), false},
		"a setting, a file of the cluster":     {setting, file("b", "/etc/pve/user.cfg"), true},
		"a file of the cluster, an object":     {edited("a", "/etc/pve/user.cfg"), pool, true},
		"a wait, a read":                       {wait, read, true},
		"a wait, a file":                       {wait, file("a", "/x"), false},
		"any file, a read on any host":         {edited("a", "/x"), read, true},
		"the same path":                        {edited("a", "/srv/x"), file("a", "/srv/x"), true},
		"the same path on another host":        {edited("a", "/srv/x"), file("b", "/srv/x"), false},
		"the same shared path":                 {edited("a", "/mnt/x"), file("b", "/mnt/x"), true},
		"a path with the same beginning":       {created("a", "/srv/x"), file("a", "/srv/xy"), false},
		"a new directory, a file in it":        {created("a", "/srv"), file("a", "/srv/x"), true},
		"a new file, its directory":            {created("a", "/srv/x"), file("a", "/srv"), true},
		"a directory's mode, a file in it":     {edited("a", "/srv"), file("a", "/srv/x"), false},
		"an edit below a watched directory":    {edited("a", "/etc/apt/sources.list"), file("a", "/etc/apt/"), true},
		"an unknown path":                      {created("a", "/"), file("a", "/srv/x"), true},
		"the host's name, the facts":           {edited("a", "/etc/hostname"), certainty.Facts("a"), true},
		"another file, the facts":              {edited("a", "/etc/motd"), certainty.Facts("a"), false},
	} {
		assert.Equal(t, test.affects, test.change.Affects(test.reader), name)
		var all certainty.Changes
		all.Add(test.change)
		found := all.Affecting(test.reader, func(*certainty.Change) bool { return true })
		assert.Equal(t, test.affects, found != nil, "through the index: %s", name)
	}
}

func TestADirectChangeGoesBeforeANewerOne(t *testing.T) {
	var all certainty.Changes
	all.Add(certainty.Change{Task: 0, Host: "a", Reach: traits.Anything})
	all.Add(certainty.Change{Task: 1, Host: "a", Reach: traits.System})
	assert.Equal(t, 0, all.Affecting(file("a", "/x"), func(*certainty.Change) bool { return true }).Task)
	assert.Equal(t, 1, all.Affecting(file("a", "/x"), func(c *certainty.Change) bool { return c.Task > 0 }).Task)
}
