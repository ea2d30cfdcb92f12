package report_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/stretchr/testify/require"
)

// watchedRun feeds a sink in simulated time.
type watchedRun struct {
	t    *testing.T
	sink event.Sink
	mu   sync.Mutex
	out  bytes.Buffer
}

func (r *watchedRun) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.Write(p)
}

// emit returns what is written in the time after an event.
func (r *watchedRun) emit(step, host string, body event.Body, wait time.Duration) string {
	require.NoError(r.t, r.sink.Handle(r.t.Context(), event.Event{Run: "01RUN", Step: step, Host: host, Time: time.Now(), Body: body}))
	r.mu.Lock()
	r.out.Reset()
	r.mu.Unlock()
	<-time.After(wait)
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.String()
}

var threeHosts = event.RunStarted{Command: "apply", Runbook: "weekly", Hosts: []string{"pve1", "pve2", "pve3"}, Tasks: 1}

func TestALogIsNeverSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &watchedRun{t: t}
		var asking atomic.Bool
		r.sink = report.NewLog(r, r, options(report.Normal), asking.Load)
		defer r.sink.Close()
		var log strings.Builder
		wait := func(host string, body event.Body, d time.Duration) {
			notices := r.emit("weekly/work", host, body, d)
			require.NotEmpty(t, notices, body.Kind())
			log.WriteString(notices)
		}
		const short = 15 * time.Second
		wait("", threeHosts, short)
		wait("pve1", event.HostConnected{}, short)
		wait("", event.StepStarted{Planning: true}, short)
		wait("", event.StepDone{}, short)
		asking.Store(true)
		require.Empty(t, r.emit("weekly/work", "", event.StepStarted{}, time.Minute))
		asking.Store(false)
		wait("pve1", event.ChangeStarted{Change: module.Change{Summary: "run backup"}}, time.Hour)
		wait("", event.StepDone{Status: event.Failed}, short)
		wait("", event.Interrupted{Count: 1}, short)
		wait("", event.RunDone{Status: event.Cancelled}, short)
		golden(t, "notices.txt", log.String())
	})
}

func TestATerminalIsNeverSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &watchedRun{t: t}
		r.sink = report.NewTerminal(r, options(report.Normal))
		defer r.sink.Close()
		for _, body := range []event.Body{
			threeHosts, event.StepStarted{Planning: true}, event.StepDone{}, event.StepStarted{}, event.StepDone{}, event.RunDone{Status: event.OK},
		} {
			r.emit("weekly/work", "", body, time.Second)
			require.NotEmpty(t, r.emit("", "pve1", event.CommandRan{}, 15*time.Second), body.Kind())
		}
	})
}

func TestPhasesAndTheTimeLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &watchedRun{t: t}
		o := options(report.Normal)
		o.Width = 80
		r.sink = report.NewTerminal(r, o)
		defer r.sink.Close()
		var frames strings.Builder
		show := func(title, output string) {
			all := strings.Split(output, "\x1b[J")
			fmt.Fprintf(&frames, "# %s\n%s", title, screen(t, []byte(all[len(all)-1])))
		}
		var phases []progress.Phase
		for _, name := range strings.Fields("drain upgrade reboot flash_firmware restart_agents node_healthy release") {
			phases = append(phases, progress.Phase{Step: name, Module: name})
		}
		const minute = time.Minute
		r.emit("", "", threeHosts, 0)
		show("on time", r.emit("", "pve1", event.NodeStarted{Index: 1, Of: 3, Takes: 2 * minute, Remaining: 10 * minute, Phases: &phases}, minute))
		show("late", r.emit("drain", "pve1", event.HostDone{Status: event.Changed}, 2*minute))
		r.emit("upgrade", "pve1", event.HostDone{Status: event.Changed}, 0)
		show("no reboot", r.emit("reboot", "pve1", event.HostDone{Status: event.OK}, 3*time.Second))
		r.emit("", "pve1", event.Waiting{Code: reasons.Soak, Limit: 2 * minute}, 2*minute)
		r.emit("", "pve1", event.Waited{}, 0)
		show("after the soak", r.emit("", "pve1", event.NodeDone{Status: event.OK, Duration: 5 * minute}, 3*time.Second))
		show("from finished hosts", r.emit("", "pve2", event.NodeStarted{Index: 2, Of: 3}, minute))
		show("two at once", r.emit("", "pve3", event.NodeStarted{Index: 3, Of: 3}, 3*time.Second))
		show("failed", r.emit("drain", "pve3", event.HostDone{Status: event.Failed, Error: "no"}, 3*time.Second))
		r.emit("", "pve2", event.NodeDone{Status: event.OK}, 0)
		show("after the failure", r.emit("", "pve3", event.NodeDone{Status: event.Failed}, 3*time.Second))
		golden(t, "phases.txt", frames.String())
	})
}

func TestTheTimeLeftWithoutARollingBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var recorded []event.Event
		for _, title := range []string{"first run", "second run"} {
			earlier := recorded
			o := options(report.Normal)
			o.EarlierRun = func() []event.Event { return earlier }
			r := &watchedRun{t: t}
			r.sink = report.NewLog(io.Discard, r, o, func() bool { return false })
			log.WriteString("# " + title + "\n")
			emit := func(step string, body event.Body, wait time.Duration) {
				recorded = append(recorded, event.Event{Step: step, Host: "pve1", Time: time.Now(), Body: body})
				if notice, _, found := strings.Cut(r.emit(step, "pve1", body, wait), "\n"); found {
					log.WriteString(notice + "\n")
				}
			}
			emit("", threeHosts, 0)
			for step, changes := range map[string]int{"short": 1, "items": 3, "idle": 0, "long": 1} {
				emit(step, event.StepStarted{Planning: true}, 0)
				emit(step, event.StepPlanned{Changes: make([]module.Change, changes)}, 0)
				emit(step, event.StepDone{Status: event.Changed}, 0)
			}
			emit("short", event.StepStarted{}, 2*time.Minute)
			emit("short", event.StepDone{Status: event.Changed}, 0)
			emit("items", event.StepStarted{}, 3*time.Minute)
			emit("items", event.ChangeDone{}, 6*time.Minute)
			emit("items", event.StepDone{Status: event.Changed}, 0)
			emit("long", event.StepStarted{}, 20*time.Minute)
			emit("long", event.StepDone{Status: event.Changed}, 0)
			require.NoError(t, r.sink.Close())
		}
		golden(t, "time-left.txt", log.String())
	})
}

func TestReservedTasksAreNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &watchedRun{t: t}
		r.sink = report.NewTerminal(r, options(report.Normal))
		defer r.sink.Close()
		r.emit("", "", event.RunStarted{Command: "apply", Tasks: 27, Reserved: 25}, 0)
		require.Contains(t, r.emit("each[0]/task", "", event.StepStarted{Reserved: true}, time.Second), " 2 tasks")
		require.Contains(t, r.emit("each[0]/task", "", event.StepDone{Status: event.Skipped}, time.Second), " 0/2 ")
	})
}

func TestAScriptHasATimeLeftWhileItFollowsItsPreview(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &watchedRun{t: t}
		r.sink = report.NewTerminal(r, options(report.Normal))
		defer r.sink.Close()
		plan := func(step string) {
			r.emit(step, "", event.StepStarted{Planning: true}, 0)
			r.emit(step, "pve1", event.StepPlanned{Changes: make([]module.Change, 1)}, 0)
			r.emit(step, "", event.StepDone{Status: event.Changed}, 0)
		}
		call := func(step string) (screen string) {
			plan(step)
			r.emit(step, "", event.StepStarted{}, time.Minute)
			return r.emit(step, "", event.StepDone{Status: event.Changed}, time.Second)
		}
		r.emit("", "", event.RunStarted{Command: "apply", Script: true}, 0)
		for _, step := range []string{"run", "run-2", "run-3"} {
			plan(step)
		}
		require.Contains(t, call("run"), "2 min")
		require.NotContains(t, call("unlisted"), " min")
	})
}
