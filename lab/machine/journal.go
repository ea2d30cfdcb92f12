package machine

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

// Entry is a line of the machine's journal.
type Entry struct {
	Time     time.Time
	Unit     string // "corosync.service"; "" for none
	Ident    string // "corosync"
	PID      int
	Priority int // 0 to 7, as syslog's
	Text     string
	// Command is the sender's command line, where a model gives it.
	Command string
}

// record is an entry with what journald and the sender add to it.
type record struct {
	Entry
	serial    int
	boot      string // without dashes
	uptime    time.Duration
	transport string
	fields    map[string]string
}

// journalKeep is how many lines a journal remembers.
const journalKeep = 50000

// journal is on the disk, so it outlasts a boot. Its records never change.
type journal struct {
	mu      sync.Mutex
	written int
	records []record
}

// Log adds a line to the journal. A zero Time is now.
func (m *Machine) Log(e Entry) {
	transport := "syslog"
	switch e.Ident {
	case "kernel":
		transport = "kernel"
	case "systemd":
		transport = "journal"
	case "qmeventd", "QEMU":
		transport = "stdout"
	}
	m.logRecord(record{Entry: e, transport: transport})
}

func (m *Machine) logRecord(r record) {
	if !m.Up() { // a model's goroutine may outlive the power
		return
	}
	if r.Time.IsZero() {
		r.Time = m.Now()
	}
	r.boot = strings.ReplaceAll(m.BootID(), "-", "")
	r.uptime = max(0, m.Uptime()-m.Now().Sub(r.Time)) // model time, as the uptimes of guests
	j := &m.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	j.written++
	r.serial = j.written
	j.records = append(j.records, r)
	if len(j.records) > journalKeep {
		j.records = slices.Clone(j.records[journalKeep/4:])
	}
}

// all returns the records, oldest first. The caller must not change them.
func (j *journal) all() []record {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.records
}

// Journal returns the journal's lines, oldest first.
func (m *Machine) Journal() []Entry {
	return lists.Map(m.journal.all(), func(r record) Entry { return r.Entry })
}

// commonFields are those that field knows beside a record's own.
var commonFields = []string{"MESSAGE", "PRIORITY", "SYSLOG_IDENTIFIER", "UNIT", "_CMDLINE", "_PID", "_SYSTEMD_UNIT", "_TRANSPORT"}

// field is the value of a journal field, or "" if the record lacks it.
func (r record) field(name string) string {
	switch name {
	case "MESSAGE":
		return r.Text
	case "PRIORITY":
		return strconv.Itoa(r.Priority)
	case "SYSLOG_IDENTIFIER":
		return r.Ident
	case "_BOOT_ID":
		return r.boot
	case "_CMDLINE":
		return r.Command
	case "_TRANSPORT":
		return r.transport
	case "_PID":
		if r.PID > 0 {
			return strconv.Itoa(r.PID)
		}
	case "UNIT": // what systemd writes about
		if r.PID == 1 {
			return r.Unit
		}
	case "_SYSTEMD_UNIT": // who writes
		if r.PID == 1 {
			return "init.scope"
		}
		return r.Unit
	}
	return r.fields[name]
}
