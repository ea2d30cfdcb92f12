package fleettest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

// Run is a detached run whose journal the test writes. The fleet's list shows each change of its state at once.
type Run struct {
	*journal.Run
	w     *World
	seq   uint64
	asked int
	close func() error
}

func invocation(siteDir string) journal.Meta {
	return journal.Meta{Command: "apply", Runbook: "hello", Cluster: "prod", Controller: "ada@desk", Files: []string{siteDir}, Detached: true}
}

func started() event.RunStarted {
	return event.RunStarted{Command: "apply", Runbook: "hello", Cluster: "prod", Tasks: 1, Hosts: []string{"pve1", "pve2", "pve3"}}
}

// Begin starts an approved run of "hello", and its task "greeting".
func (w *World) Begin(changes ...func(*journal.Meta)) *Run {
	m := invocation(w.Dir)
	for _, change := range changes {
		change(&m)
	}
	run, err := w.Store.Create(m)
	require.NoError(w.t, err)
	r := &Run{Run: run, w: w, close: sync.OnceValue(run.Close)}
	w.t.Cleanup(func() { require.NoError(w.t, r.close()) })
	plan := engine.Plan{Format: engine.PlanFormat, Runbook: m.Runbook, Cluster: m.Cluster, Tasks: []engine.TaskPlan{}}
	require.NoError(w.t, run.SavePlan(func(to io.Writer) error { return plan.Save(to, nil) }))
	r.Emit("", "", started())
	r.Emit("greeting", "", event.StepStarted{Module: "file", Hosts: started().Hosts})
	w.Fleet.Rescan(r.ID())
	return r
}

// Finished adds a run that is over, and returns its id.
func (w *World) Finished(status event.Status, changes ...func(*journal.Meta)) string {
	r := w.Begin(changes...)
	r.End(status)
	return r.ID()
}

// Emit writes an event. Output reaches the host's log with the next event.Waiting, or at the end.
func (r *Run) Emit(step, host string, body event.Body) {
	r.seq++
	require.NoError(r.w.t, r.Handle(context.Background(), event.Event{Seq: r.seq, Time: time.Now(), Run: r.ID(), Step: step, Host: host, Body: body}))
	require.NoError(r.w.t, r.Sync(context.Background()))
}

// Ask makes the run wait for an approval before a host. The channel gets the answer.
func (r *Run) Ask(host string) <-chan journal.Answer {
	return r.ask(event.Paused{Block: "nodes", Reason: "an approval is needed before " + host}, journal.Question{Block: "nodes", Host: host})
}

// Confirm makes the run wait for the answer to a question about a host.
func (r *Run) Confirm(host, text string) <-chan journal.Answer {
	return r.ask(event.Paused{Reason: text, Confirm: true}, journal.Question{Host: host, Asks: text})
}

func (r *Run) ask(pause event.Paused, q journal.Question) <-chan journal.Answer {
	r.asked++
	pause.Answer, pause.Until = "pxrun approve "+r.ID(), time.Now().Add(time.Hour)
	r.Emit("", "", pause)
	q.Number, q.PID, q.Since = r.asked, os.Getpid(), time.Now()
	answer, written := make(chan journal.Answer, 1), make(chan struct{})
	waiting := sync.OnceFunc(func() { close(written) })
	var asking sync.WaitGroup
	r.w.t.Cleanup(asking.Wait)
	asking.Go(func() {
		defer waiting()
		a, err := r.Run.Ask(r.w.t.Context(), q, func(ctx context.Context, d time.Duration) error {
			waiting()
			return engine.SystemClock().Sleep(ctx, d/10)
		})
		if err == nil {
			r.w.Fleet.Rescan(r.ID())
			answer <- a
		}
	})
	<-written
	r.w.Fleet.Rescan(r.ID())
	return answer
}

// End ends the run with a status.
func (r *Run) End(status event.Status) {
	r.Emit("", "", event.RunDone{Status: status, Duration: time.Minute})
	r.Kill()
}

// Kill leaves the run as the death of its process does.
func (r *Run) Kill() {
	require.NoError(r.w.t, r.close())
	r.w.Fleet.Rescan(r.ID())
}

// Fill writes n finished runs, ten minutes apart, of which every tenth has failed. It is much quicker than Finished. A fleet that is
// open shows them after Reload.
func Fill(t testing.TB, stateDir, siteDir string, n int) {
	t.Helper()
	for i := range n {
		m, status := invocation(siteDir), event.Changed
		if i%10 == 9 {
			status = event.Failed
		}
		m.Created = time.Now().Add(time.Duration(i-n) * 10 * time.Minute)
		m.ID = ulid.MustNew(ulid.Timestamp(m.Created), rand.Reader).String()
		m.Ended = &journal.Ended{At: m.Created.Add(time.Minute), Status: status, Began: true, Hosts: 3, Duration: time.Minute}
		dir := filepath.Join(stateDir, "runs", m.ID)
		require.NoError(t, os.MkdirAll(dir, 0o700))
		writeLines(t, filepath.Join(dir, "lock"))
		writeLines(t, filepath.Join(dir, "journal.jsonl"),
			event.Event{Seq: 1, Time: m.Created, Run: m.ID, Body: started()},
			event.Event{Seq: 2, Time: m.Ended.At, Run: m.ID, Body: event.RunDone{Status: status, Duration: time.Minute}})
		writeLines(t, filepath.Join(dir, "meta.json"), m)
	}
}

func writeLines(t testing.TB, file string, values ...any) {
	var text bytes.Buffer
	for _, v := range values {
		require.NoError(t, json.NewEncoder(&text).Encode(v))
	}
	require.NoError(t, os.WriteFile(file, text.Bytes(), 0o600))
}
