package machine

import (
	"cmp"
	"fmt"
	"strconv"
	"time"
)

// The values of MESSAGE_ID, from systemd's catalog.
const (
	messageJournalStarted = "f77379a8490b408bbe5f6940505a777b"
	messageJournalStopped = "d93fb3c9c24d451a97cea615ce59c00b"
	messageShutdown       = "98268866d1d54a499c4e98921d93bc40"
	messageStarting       = "7d4958e842da4a758f6c1cdc7b36dcc5"
	messageStarted        = "39f53479d3a045ac8e11786248231fbf"
	messageStartFailed    = "be02cf6855d2428ba40df7e9d022f03d"
	messageStopping       = "de5b426a63be47a7b6ac3eaac82e2f6f"
	messageStopped        = "9d1aaa27d60140bd96365438aad20286"
	messageSucceeded      = "7ad2d189f7e94e70a38c781354912448"
	messageFailed         = "d9b373ed55a64feb8242e02dbe79a49c"
	messageRestart        = "5eb03494b6584870a536b337290809b3"
	messageOutOfMemory    = "fe6faa94e7774663a0da52717891d8ef"
	messageProcessExited  = "98e322203f7a4ed290d09fe03c09fe15"
)

// ending is how a process ended, as waitid reports it.
type ending struct{ code, status int }

const (
	codeExited = 1
	codeKilled = 2
)

func exited(status int) ending { return ending{codeExited, status} }
func killed(by Signal) ending  { return ending{codeKilled, int(by)} }

func (e ending) result() string {
	if e.code == codeKilled {
		return "signal"
	}
	return "exit-code"
}

var exitNames = map[int]string{1: "FAILURE", 2: "INVALIDARGUMENT", 3: "NOTIMPLEMENTED", 203: "EXEC", 255: "EXCEPTION"}

func (m *Machine) logUnit(unit string, priority int, text string, fields map[string]string) {
	e := Entry{Unit: unit, Ident: "systemd", PID: 1, Priority: priority, Text: text}
	m.logRecord(record{Entry: e, transport: "journal", fields: fields})
}

// logJob writes a line whose format takes the unit's name and description.
func (m *Machine) logJob(unit, id, format string) {
	state, _ := m.Unit(unit)
	priority := 6
	if id == messageStartFailed {
		priority = 3
	}
	m.logUnit(unit, priority, fmt.Sprintf(format, unit, state.Description), map[string]string{"MESSAGE_ID": id})
}

// logExit writes that a unit has failed through its "Main" or "Control" process.
func (m *Machine) logExit(unit, process string, end ending) {
	code, name, priority := "exited", cmp.Or(exitNames[end.status], "n/a"), 5
	if end.code == codeKilled {
		code, name, priority = "killed", Signal(end.status).String(), 4
	}
	text := fmt.Sprintf("%s: %s process exited, code=%s, status=%d/%s", unit, process, code, end.status, name)
	m.logUnit(unit, priority, text, map[string]string{
		"MESSAGE_ID": messageProcessExited, "EXIT_CODE": code, "EXIT_STATUS": strconv.Itoa(end.status),
	})
	m.LogResult(unit, end.result())
}

// LogStarted writes that systemd has started a unit which a model keeps itself, such as a guest's.
func (m *Machine) LogStarted(unit, description string) {
	name := unit
	if description != "" {
		name += " - " + description
	}
	m.logUnit(unit, 6, "Started "+name+".", map[string]string{"MESSAGE_ID": messageStarted})
}

// LogResult writes what systemd says when a unit has ended, with "success" or another result.
func (m *Machine) LogResult(unit, result string) {
	if result == "success" {
		m.logUnit(unit, 6, unit+": Deactivated successfully.", map[string]string{"MESSAGE_ID": messageSucceeded})
		return
	}
	text := fmt.Sprintf("%s: Failed with result '%s'.", unit, result)
	m.logUnit(unit, 4, text, map[string]string{"MESSAGE_ID": messageFailed, "UNIT_RESULT": result})
}

func (m *Machine) logJournald(at time.Time, id, text string) {
	e := Entry{Time: at, Unit: "systemd-journald.service", Ident: "systemd-journald", PID: 312, Priority: 6, Text: text}
	m.logRecord(record{Entry: e, transport: "driver", fields: map[string]string{"MESSAGE_ID": id}})
}

func (m *Machine) logBoot(at time.Time) {
	m.Log(Entry{Time: at, Ident: "kernel", Priority: 5, Text: "Linux version " + m.Kernel() + " (build@proxmox)"})
	m.logJournald(at, messageJournalStarted, "Journal started")
}

func (m *Machine) logShutdown(reboot bool) {
	kind, text := "power-off", "System is powering down."
	if reboot {
		kind, text = "reboot", "System is rebooting."
	}
	e := Entry{Unit: "systemd-logind.service", Ident: "systemd-logind", PID: 398, Priority: 5, Text: text}
	fields := map[string]string{"MESSAGE_ID": messageShutdown, "SHUTDOWN": kind}
	m.logRecord(record{Entry: e, transport: "journal", fields: fields})
}
