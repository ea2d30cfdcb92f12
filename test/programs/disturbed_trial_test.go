package programs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/test/internal/generator/disturbed"
	"github.com/stretchr/testify/require"
)

// scenario is one way to write and resume a disturbed program.
type scenario struct {
	disturbed.Program
	lua, respelled bool
	// elsewhere resumes with an empty state folder.
	elsewhere bool
	choice    resume.Choice
}

// verdict is what the first resume did.
type verdict string

const (
	continued verdict = "continued"
	asked     verdict = "asked"
	stopped   verdict = "stopped" // without a question: the run was replaced, a guest was replaced, or an assert fails
	wrong     verdict = "wrong"
)

// outcome is the result of a scenario.
type outcome struct {
	verdict             verdict
	reasons             []resume.Reason // of the question
	succeeded           bool
	hosts               map[string]disturbed.State
	faults              []disturbed.Fault
	variant, transcript string
}

func (o *outcome) summary() string { return fmt.Sprint(o.verdict, " ", o.succeeded, o.hosts) }

func (o *outcome) expect(holds bool, otherwise string, details ...any) {
	if !holds {
		o.faults = append(o.faults, disturbed.Fault{Promise: otherwise, Detail: strings.TrimSpace(fmt.Sprintln(details...))})
	}
}

// disturbedTrial is a scenario on its lab.
type disturbedTrial struct {
	*site
	scenario
	outcome
	inventory, state string
}

const scratchID = 101

func scratchGuest(name, tag string, serial int) guest.Spec {
	return guest.Spec{ID: scratchID, Name: name, Tags: []string{tag}, Running: true, System: "vm", Options: map[string]string{
		"agent": "1", "net0": "virtio=BC:24:11:00:00:01,bridge=vmbr0", "smbios1": fmt.Sprintf("uuid=00000000-0000-4000-8000-%012d", serial),
	}}
}

func newDisturbedTrial(t *testing.T, s scenario) *disturbedTrial {
	t.Helper()
	var hosts []lab.HostSpec
	for i, name := range disturbed.Hosts {
		hosts = append(hosts, lab.HostSpec{Name: name, Address: fmt.Sprint("192.0.2.", 11+i)})
	}
	inventory := hostBlocks("host", hosts)
	if s.Guest {
		inventory = fmt.Sprintf("cluster \"c\" {\n%s}\n%s", hostBlocks("node", hosts[:1]), hostBlocks("host", hosts[1:]))
		hosts[0].PVE, hosts[0].Guests = "9.1.8", []guest.Spec{scratchGuest("vm", "scratch", 1)}
		hosts = append(hosts, lab.HostSpec{Name: "vm", Address: "192.0.2.51", Guest: scratchID})
	}
	tr := &disturbedTrial{site: newSite(t, hosts), scenario: s, inventory: inventory, state: t.TempDir()}
	for _, host := range disturbed.Hosts {
		tr.shell(host, s.Setup(host))
	}
	tr.waitForGuest()
	return tr
}

func (tr *disturbedTrial) waitForGuest() {
	require.NoError(tr.t, tr.lab.Clock().Sleep(tr.t.Context(), 2*time.Minute))
}

func (tr *disturbedTrial) writeProgram(edited bool) string {
	form := disturbed.Form{Edited: edited, Respelled: tr.respelled}
	if !tr.lua {
		tr.write("site.hcl", tr.inventory+tr.HCL(form))
		return tr.HCL(form)
	}
	tr.write("site.hcl", tr.inventory+`runbook "site" { script = "s.lua" }`)
	tr.write("s.lua", tr.Lua(form))
	return tr.Lua(form)
}

func (tr *disturbedTrial) startRun() *process {
	command := []string{"apply", "site"}
	if tr.lua && tr.Unplanned {
		command = []string{"run", tr.path("s.lua")}
	}
	return tr.pxrun(tr.state, append(command, "-i", tr.path("site.hcl"), "--auto-approve")...)
}

func (tr *disturbedTrial) resumeRun(id string, flags ...string) *process {
	if tr.elsewhere {
		flags = append(flags, "-i", tr.path("site.hcl"))
	}
	if tr.elsewhere && tr.lua && tr.Unplanned {
		flags = append(flags, "--script", tr.path("s.lua"))
	}
	return tr.pxrun(tr.state, append([]string{"resume", id, "--auto-approve"}, flags...)...)
}

func (tr *disturbedTrial) inspect() map[string]disturbed.State {
	states := map[string]disturbed.State{}
	for _, host := range disturbed.Hosts {
		states[host] = disturbed.ParseState(tr.shell(host, disturbed.Inspect))
	}
	return states
}

func (tr *disturbedTrial) disturbRun() {
	for _, host := range disturbed.Hosts {
		tr.shell(host, tr.Disturb(host))
	}
	tr.writeProgram(true)
	if tr.Disturbance == disturbed.RunNewer {
		tr.expect(tr.startRun().exit == 0, "the newer run fails")
	}
	if tr.Disturbance == disturbed.ReplaceGuest {
		tr.replaceGuest()
	}
	if tr.elsewhere {
		tr.state = tr.t.TempDir()
	}
}

func (tr *disturbedTrial) replaceGuest() {
	replacement := scratchGuest("payroll", "production", 2)
	if tr.Lookalike {
		replacement = scratchGuest("vm", "scratch", 2)
	}
	tr.shell("vm", "rm -f "+disturbed.GuestMark)
	tr.shell("h1", fmt.Sprintf("qm stop %[1]d && qm destroy %[1]d", scratchID))
	require.NoError(tr.t, tr.lab.AddGuest(tr.t.Context(), "h1", replacement))
	tr.waitForGuest()
}

func (tr *disturbedTrial) play() {
	_, _ = fmt.Fprint(&tr.log, "\n", tr.writeProgram(false))
	failed := tr.startRun()
	require.Equal(tr.t, 5, failed.exit, "the program fails after a change")
	id := failed.events[0].Run
	tr.disturbRun()
	before, journal := tr.inspect(), tr.readJournal(id)
	p := tr.resumeRun(id)
	switch {
	case p.asks():
		tr.verdict = asked
		tr.reasons = p.doubts()
		// In HCL, the failed command may have succeeded on a later host too.
		succeededElsewhere := !tr.lua && tr.Disturbance == disturbed.EditFailed && slices.Contains(tr.reasons, resume.EditedCommand)
		tr.expect(tr.MayAsk() || succeededElsewhere, "asked without a cause", p.decisions)
		tr.expect(tr.resumeRun(id).asks(), "not asked again")
		tr.expect(reflect.DeepEqual(before, tr.inspect()), "a refusal changed a host")
		tr.expect(journal == tr.readJournal(id), "a refusal was recorded")
		p = tr.resumeRun(id, "--on-doubt="+string(tr.choice))
		tr.expect(!p.asks(), "the choice is not accepted")
	case p.exit != 0:
		tr.verdict = stopped
		tr.expect(tr.resumeRun(id).exit != 0, "not stopped again")
	default:
		tr.verdict = continued
	}
	tr.judgeResume(p, before)
}

// readJournal is empty on a controller that does not know the run.
func (tr *disturbedTrial) readJournal(id string) string {
	if tr.elsewhere {
		return ""
	}
	data, err := os.ReadFile(filepath.Join(tr.state, "runs", id, "journal.jsonl"))
	require.NoError(tr.t, err)
	return string(data)
}

func (tr *disturbedTrial) judgeResume(p *process, before map[string]disturbed.State) {
	tr.succeeded, tr.hosts = p.exit == 0, tr.inspect()
	_, _ = fmt.Fprintf(&tr.log, "before: %v\nafter: %v\n", before, tr.hosts)
	tr.expect(tr.succeeded || tr.MayStop(), "cannot be finished", "exit", p.exit)
	if tr.Disturbance == disturbed.RunNewer {
		tr.expect(tr.verdict == stopped && reflect.DeepEqual(before, tr.hosts), "resumed a replaced run")
		return
	}
	for _, host := range disturbed.Hosts {
		tr.faults = append(tr.faults, tr.Judge(disturbed.Resume{
			Host: host, Before: before[host], After: tr.hosts[host], Announced: p.announced(host), Succeeded: tr.succeeded,
			Continued:   tr.verdict == asked && tr.choice == resume.ChoiceContinue,
			StartedOver: tr.verdict == asked && tr.choice == resume.ChoiceStartOver,
		})...)
	}
	if !tr.Guest {
		return
	}
	marked := tr.shell("vm", "if [ -e "+disturbed.GuestMark+" ]; then echo yes; fi") != ""
	if tr.Disturbance == disturbed.ReplaceGuest {
		tr.expect(!marked, "touched a replaced guest", "lookalike:", tr.Lookalike)
	} else {
		tr.expect(marked || !tr.succeeded, "exit 0 without the work in the guest")
	}
}

// asks reports whether the process has refused with a question.
func (p *process) asks() bool {
	return p.exit == 6 && len(p.doubts()) > 0
}

func (p *process) doubts() (reasons []resume.Reason) {
	for _, item := range p.decisions {
		if item.Action == resume.Ask && !slices.Contains(reasons, item.Reason) {
			reasons = append(reasons, item.Reason)
		}
	}
	return reasons
}

// announced is the work of which the process has said that it runs again on a host.
func (p *process) announced(host string) []string {
	var work []string
	for _, item := range p.decisions {
		again := item.Action == resume.Retry || item.Action == resume.StartOver
		if again && (item.Host == "" || item.Host == host) {
			work = append(work, item.Work)
		}
	}
	return work
}
