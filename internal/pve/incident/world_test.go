package incident

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// The mark is taken at second 0, pve1 gets its update at 60, and the reading is made at 3600.
var epoch = time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC)

func second(s int) time.Time { return epoch.Add(time.Duration(s) * time.Second) }

// printer is a node that prints its answers.
type printer struct {
	pve.NodeState
	booted int
	tried  tried
	text   map[string]string
	exit   map[string]int
}

type world struct {
	pve1, pve2 *printer
	report     health.Report
	run        Run
}

func newWorld() *world {
	node := func(name, running string) *printer {
		return &printer{
			NodeState: pve.NodeState{Host: name, Hostname: name, BootID: "0-" + name}, booted: -1e6,
			text: map[string]string{"i_running": running, "i_packages": "+0100\n", "i_backups": "+0100\n"}, exit: map[string]int{},
		}
	}
	w := &world{pve1: node("pve1", "vm:100\nvm:102\nct:200\n"), pve2: node("pve2", "vm:101\n"), run: Run{Upgrading: true}}
	w.pve2.text["i_agents"] = "vm101\n"
	w.report.GuestList = []health.Guest{
		{ID: 100, Type: "vm", Name: "db", Node: "pve1", Status: "running"},
		{ID: 101, Type: "vm", Name: "web", Node: "pve2", Status: "running"},
	}
	return w
}

func (w *world) read(at int) Reading {
	r := Reading{Report: w.report}
	for _, p := range []*printer{w.pve1, w.pve2} {
		p.Time, p.text["i_uptime"] = second(at), fmt.Sprintf("%d.00 1.00\n", at-p.booted)
		answers := map[string]frame.Answer{}
		for _, read := range reads(NodeBaseline{At: epoch}, true) {
			answers[read.Name] = frame.Answer{Text: []byte(p.text[read.Name]), RC: p.exit[read.Name]}
		}
		n := nodeOf(p.NodeState, frame.Of(answers))
		n.tried = p.tried
		n.units = map[string]pve.Unit{"pvestatd": {Active: "active"}}
		r.nodes = append(r.nodes, n)
	}
	return r
}

func find(before, after func(*world)) ([]Incident, error) {
	s, err := play(before, after)
	return Find(s.mark, s.Reading, s.run), err
}

// play lets things happen before and after a mark, which goes through its stored form.
func play(before, after func(*world)) (search, error) {
	w := newWorld()
	if before != nil {
		before(w)
	}
	stored, err := json.Marshal(w.read(0).Baseline())
	if err != nil {
		return search{}, err
	}
	var mark Baseline
	err = json.Unmarshal(stored, &mark)
	w.pve1.text["i_packages"] += "2026-03-01 03:01:00 upgrade bash:amd64 5.2-1 5.2-2\n" +
		"2026-03-01 03:01:02 upgrade pve-qemu-kvm:amd64 10.0.2-4 10.1.2-1\n"
	after(w)
	return search{mark: mark, Reading: w.read(3600), run: w.run}, err
}

// log adds a line to the selections that journalctl would give it to. The first field is the one to match.
func (p *printer) log(at int, text string, fields ...string) {
	line := fmt.Sprintf(`{"__REALTIME_TIMESTAMP":"%d","_BOOT_ID":%q,"MESSAGE":%q`, second(at).UnixMicro(), bootID(p.BootID), text)
	line += fmt.Sprintf(`,"__MONOTONIC_TIMESTAMP":"%d000000"`, at-p.booted)
	for _, field := range fields {
		name, value, _ := strings.Cut(field, "=")
		line += fmt.Sprintf(",%q:%q", name, value)
	}
	parts := map[string]selection{}
	for _, s := range slices.Concat(selections(), lifeSelections()) {
		parts[s.name] = s
	}
	for _, s := range parts {
		if slices.Contains(s.fields, fields[0]) && (s.pattern == nil || s.pattern.MatchString(text)) {
			p.text[s.name] = line + "}\n" + p.text[s.name]
		}
	}
}

func (p *printer) kernel(at int, text string) { p.log(at, text, fromKernel) }
func (p *printer) shutdown(at int)            { p.log(at, "System is rebooting.", "MESSAGE_ID="+shutdownBegins) }

// The last arguments of qm cleanup. With notRecorded, journald has missed the command line.
const (
	afterDeath    = "0 0"
	afterSignal   = "1 0"
	afterPoweroff = "1 1"
	notRecorded   = ""
)

func (p *printer) vmEnds(at, id int, arguments string) {
	fields := []string{"SYSLOG_IDENTIFIER=qmeventd"}
	if arguments != notRecorded {
		fields = append(fields, fmt.Sprintf("_CMDLINE=/usr/bin/perl /usr/sbin/qm cleanup %d %s", id, arguments))
	}
	p.log(at, fmt.Sprint("Starting cleanup for ", id), fields...)
}

// cleanup follows the death of a QEMU.
func (p *printer) cleanup(at, id int) { p.vmEnds(at, id, afterDeath) }

func (p *printer) fails(at int, unit, result string) {
	p.log(at, unit+": Failed with result '"+result+"'.", "MESSAGE_ID="+unitFailed, "UNIT="+unit, "UNIT_RESULT="+result)
}

func (p *printer) boot(at int) {
	p.BootID, p.booted = fmt.Sprint(at, "-", p.Host), at
	p.log(at+2, "Journal started", "MESSAGE_ID="+journalStarted)
}

func (p *printer) rebootByPxrun(at int) {
	p.Restart = pve.Restart{Run: "r", BootID: p.BootID, At: second(at)}
	p.shutdown(at)
	p.boot(at + 60)
}

// task takes five seconds. what is "qmstart:100". Without a result it is still running.
func (p *printer) task(at int, what, result string) {
	end := fmt.Sprintf("%08X %s", second(at+5).Unix(), result)
	if result == "" {
		end = "0"
	}
	p.text["i_tasks"] += fmt.Sprintf("UPID:%s:000004D2:0001E240:%08X:%s:root@pam: %s\n", p.Host, second(at).Unix(), what, end)
}

func (p *printer) backupFails(at, id int, why string) {
	p.task(at, "vzdump:", "job errors")
	p.backupLog(at+4, fmt.Sprintf("ERROR: Backup of VM %d failed - %s", id, why))
}

func (p *printer) backupLog(at int, line string) {
	p.text["i_backups"] += second(at).Add(time.Hour).Format(time.DateTime) + " " + line + "\n"
}

func (p *printer) replicationFails(at int, to, why string) {
	const state = `{"101":{"local/%s":{"fail_count":1,"last_try":%d,"duration":4.5,"error":%q}}}`
	p.text["i_replication"] = fmt.Sprintf(state, to, second(at).Unix(), why)
}

// moveWeb brings VM 101 to pve1, where its agent does not answer.
func (w *world) moveWeb() {
	w.pve2.text["i_running"], w.pve2.text["i_agents"] = "", ""
	w.pve1.text["i_running"] += "vm:101\n"
	w.report.GuestList[1].Node = "pve1"
}

func (w *world) degraded(check, subject string) {
	w.report.Findings = append(w.report.Findings, pve.Finding{Node: "pve1", Check: check, Subject: subject, Degraded: true})
}

// lives lets a task start container 200, which ends without a failure after some seconds.
func (p *printer) lives(at, seconds int) {
	p.task(at-4, "vzstart:200", "OK")
	p.container(at, unitStarted)
	p.container(at+seconds, unitEnded)
}

func (p *printer) container(at int, id string) {
	const unit = "pve-container@200.service"
	p.log(at, unit, "MESSAGE_ID="+id, "UNIT="+unit)
}
