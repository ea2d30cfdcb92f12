package upgrade

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/stretchr/testify/assert"
)

func TestDowntimeLastsFromTheStopToTheEndOfTheLastStart(t *testing.T) {
	task := func(kind string, start, end int64, result string) tasklog.Task {
		done := tasklog.Task{Kind: kind, Start: time.Unix(start, 0), Result: result}
		if result != "" {
			done.End = time.Unix(end, 0)
		}
		return done
	}
	shutdown, migration := task("vzshutdown", 1010, 1014, "OK"), task("vzmigrate", 1015, 1017, "OK")
	for name, c := range map[string]struct {
		tasks     []tasklog.Task
		took, ago int
	}{
		"moved by HA":       {[]tasklog.Task{shutdown, migration, task("vzstart", 1035, 1046, "OK")}, 36, 954},
		"still starting":    {[]tasklog.Task{migration, task("vzstart", 1990, 0, "")}, 985, 0},
		"started at boot":   {[]tasklog.Task{task("qmstart", 1024, 1026, "OK")}, 26, 974},
		"second start":      {[]tasklog.Task{task("vzstart", 1024, 1026, "failed"), task("vzstart", 1280, 1282, "OK")}, 282, 718},
		"after an old stop": {[]tasklog.Task{task("vzshutdown", 100, 104, "OK"), migration, task("vzstart", 1020, 1022, "OK")}, 7, 978},
		"not started":       {tasks: []tasklog.Task{task("qmstart", 256, 258, "OK"), shutdown}},
		"in the future":     {tasks: []tasklog.Task{task("qmstart", 4096, 4098, "OK")}},
	} {
		got, ended := lastDowntime(c.tasks, time.Unix(1000, 0), time.Unix(2000, 0))
		assert.Equal(t, module.Downtime{Took: time.Duration(c.took) * time.Second, Ago: time.Duration(c.ago) * time.Second}, got, name)
		assert.Equal(t, c.took > 0, ended, name)
	}
}
