package programs_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/testkit/distance"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/require"
)

// webToken is a secret in the environment of each process.
const webToken = "token-of-the-web"

// process is one call of pxrun with --json.
type process struct {
	site    *site
	machine labkit.Controller
	state   string
	// onEvent, if set, sees each event before simulated time goes on.
	onEvent func(event.Event)

	exit   int
	events []event.Event
	unread []byte
	// outputLost says that a resume was refused because of a command that had finished after the kill.
	outputLost bool
	// decisions are the plan of a resume, and its questions.
	decisions []resume.Item
	// killed is the journal of a process that was killed.
	killed []event.Event

	mu       sync.Mutex
	hostEnds []net.Conn
	dead     bool
}

// pxrun runs a command to its end, with a state folder.
func (s *site) pxrun(state string, args ...string) *process {
	p := &process{site: s, state: state}
	p.run(args)
	return p
}

func (p *process) run(args []string) {
	_, _ = fmt.Fprintln(&p.site.log, "$ pxrun", args)
	p.exit = judged.Main(p.site.t, append(slices.Clone(args), "--json"), cli.Streams{
		In: strings.NewReader(""), Out: p, Err: &p.site.log, Home: p.site.dir,
		Environ: []string{"USER=root", "PXRUN_STATE_DIR=" + p.state, "WEB_TOKEN=" + webToken},
		Now:     time.Now, Dial: p.dial, Signals: p.machine.Listen,
	}, p.site.lab)
	p.disconnect()
	p.machine.Processes.Wait()
	_, _ = fmt.Fprintln(&p.site.log, "exit", p.exit)
}

// repeatIfOutputIsLost makes the admin's choice after that refusal, and after no other.
func (p *process) repeatIfOutputIsLost(args []string) *process {
	if p.exit != 6 || !p.outputLost {
		return p
	}
	return p.site.pxrun(p.state, append(slices.Clone(args), "--on-doubt=start-over")...)
}

// Write reads events.
func (p *process) Write(data []byte) (int, error) {
	p.unread = append(p.unread, data...)
	for {
		line, rest, complete := bytes.Cut(p.unread, []byte("\n"))
		if !complete {
			return len(data), nil
		}
		p.unread = rest
		var e event.Event
		if err := json.Unmarshal(line, &e); err != nil || e.Seq == 0 { // such as a problem in the files
			_, _ = fmt.Fprintf(&p.site.log, "%s\n", line)
			p.outputLost = p.outputLost || bytes.Contains(line, []byte("the run needs its lost output"))
			var shown struct{ Items, Doubts []resume.Item }
			if json.Unmarshal(line, &shown) == nil {
				p.decisions = slices.Concat(p.decisions, shown.Items, shown.Doubts)
			}
			continue
		}
		p.events = append(p.events, e)
		if text := describe(e); text != "" && !p.isDead() {
			_, _ = fmt.Fprintln(&p.site.log, e.Seq, e.Step, e.Host, text)
		}
		if p.onEvent != nil {
			p.onEvent(e)
		}
	}
}

// describe gives the text of the events that explain a failed test.
func describe(e event.Event) string {
	switch b := e.Body.(type) {
	case event.StepPlanned:
		text := fmt.Sprintf("planned: condition %q, deferred %q, skipped %q", b.Condition, b.Deferred, b.Skipped)
		for _, c := range b.Changes {
			text += fmt.Sprintf("; %s, predicted %q", c.Summary, c.Predicted)
		}
		return text
	case event.ChangeStarted:
		return "started: " + b.Change.Summary
	case event.ChangeDone:
		return "done: " + b.ID + " " + b.Error
	case event.HostDone:
		return string(b.Status) + " " + b.Error
	case event.RunDone:
		return string(b.Status) + " " + b.Reason
	}
	return ""
}

func (p *process) dial(_ context.Context, _, address string) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead {
		return nil, syscall.ENETUNREACH
	}
	near, far, ended := distance.Pipe(time.Millisecond)
	p.machine.Processes.Go(ended)
	p.hostEnds = append(p.hostEnds, far)
	if err := p.site.lab.Accept(address, far); err != nil {
		_ = near.Close()
		return nil, err
	}
	return near, nil
}

func (p *process) isDead() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead
}

// disconnect closes the hosts' ends of all connections, so that nothing arrives which is still on its way.
func (p *process) disconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dead = true
	for _, conn := range p.hostEnds {
		_ = conn.Close()
	}
}

// killAt runs a command, and kills it right after the first event that fits. The process then has the state folder and
// the journal of that instant. If no event fits, the command runs to its end.
//
// The process runs on until it waits. That takes no simulated time, so nothing that it sends meanwhile reaches a host.
// Removing the later events from the journal then gives the state after kill -9.
func (s *site) killAt(fits func(event.Event) bool, state string, args ...string) *process {
	s.t.Helper()
	reached, ended := make(chan event.Event, 1), make(chan struct{})
	var once sync.Once
	p := &process{site: s, state: state, onEvent: func(e event.Event) {
		if fits(e) {
			once.Do(func() { reached <- e })
		}
	}}
	go func() {
		defer close(ended)
		p.run(args)
	}()
	var last event.Event
	select {
	case last = <-reached:
	case <-ended:
		return p
	}
	synctest.Wait()
	left := s.t.TempDir()
	err := os.CopyFS(left, os.DirFS(state))
	p.disconnect()
	p.machine.Signal(os.Interrupt, os.Interrupt, os.Interrupt)
	<-ended
	require.NoError(s.t, err)
	require.NoError(s.t, os.Chmod(left, 0o700))
	_, _ = fmt.Fprintln(&s.log, "killed after event", last.Seq, last.Body.Kind())
	p.state = left
	p.killed = s.truncateJournal(filepath.Join(left, "runs", last.Run, "journal.jsonl"), last.Seq)
	return p
}

// truncateJournal removes the events of the last process after a sequence number, and returns all others.
func (s *site) truncateJournal(file string, last uint64) []event.Event {
	s.t.Helper()
	data, err := os.ReadFile(file)
	require.NoError(s.t, err)
	events, damaged, err := journal.Read(bytes.NewReader(data))
	require.NoError(s.t, err)
	require.Zero(s.t, damaged)
	for events[len(events)-1].Seq > last {
		events = events[:len(events)-1]
	}
	lines := bytes.SplitAfter(data, []byte("\n"))
	require.NoError(s.t, os.WriteFile(file, bytes.Join(lines[:len(events)], nil), 0o600))
	return events
}
