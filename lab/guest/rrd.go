package guest

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// How often pvestatd tells of the guests, and when what it told is dropped.
const (
	statusEvery = 10 * time.Second
	statusKept  = 5 * time.Minute
)

// row is what pvestatd told of a guest. Of two nodes that tell of the same guest, the last one counts.
type row struct {
	writer string
	at     time.Duration
	date   int64
	major  int

	k       *kind
	version uint64 // of the config file that conf was read from
	conf    *Config
	disk    int64  // the size of its boot disk: finding it for each line would hold the cluster's lock for too long
	text    string // its line, once that has been read
	// Of a guest that runs:
	started *Config
	state   string
	uptime  time.Duration
}

// statusLoop tells of the node's guests every ten seconds, as long as the lab lives.
func (h *Host) statusLoop() {
	h.m.Clock().AfterFunc(statusEvery, func() {
		h.post()
		h.statusLoop()
	})
}

// post is one round of pvestatd.
func (h *Host) post() {
	if !h.m.Up() || !h.m.UnitActive("pvestatd") || !h.node.Mounted() {
		return
	}
	if _, err := h.m.FS.ReadFile("/etc/pve/.members"); err != nil { // it hangs with pmxcfs
		return
	}
	h.node.Tasks().Sweep()
	told := row{writer: h.name, at: h.m.Clock().Elapsed(), date: h.m.Now().Unix(), major: h.node.Release().Major()}
	changed := map[int]row{}
	h.node.EachGuest(func(id int, kind string, version uint64) {
		r := told
		if r.k, r.version = vm, version; kind == "lxc" {
			r.k = ct
		}
		if !h.tell(id, r) {
			changed[id] = r
		}
	})
	for id, r := range changed {
		if text, err := h.m.FS.ReadFile(configPath(r.k, h.name, id)); err == nil {
			r.conf = ParseConfig(string(text))
			r.disk = r.k.bootDisk(r.conf)
			h.tell(id, r)
		}
	}
}

// tell stores a guest's row. One without a config gets that of the last row; false if the file has changed since.
func (h *Host) tell(id int, r row) bool {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if last := h.w.rows[id]; r.conf == nil && last.writer == h.name && last.version == r.version {
		r.conf, r.disk = last.conf, last.disk
	}
	if r.conf == nil {
		return false
	}
	if i := h.running[id]; i != nil {
		r.started, r.state, r.uptime = i.conf, i.status(), r.at-i.started
	}
	h.w.rows[id] = r
	return true
}

// line is a guest in .rrd (reference §2.2).
func (r row) line(id int) string {
	k, conf, state, cpu, memory := r.k, r.conf, "stopped", "0", int64(0)
	if r.started != nil {
		conf, state, cpu, memory = r.started, r.state, "0.0125", k.memoryOf(conf)/2
	}
	template := 0
	if conf.is("template") {
		template = 1
	}
	key, tail := "pve2.3-vm", ""
	if r.major >= 9 {
		key, tail = "pve-vm-9.0", fmt.Sprintf(":%d:0:0:0:0:0:0", memory)
	}
	return fmt.Sprintf("%s/%d:%d:%s:%s:%d:%d:%d:%s:%d:%d:%d:0:0:0:0:0%s\n", key, id, int(r.uptime.Seconds()), k.nameOf(conf, id), state,
		template, r.date, k.cpusOf(conf), cpu, k.memoryOf(conf), memory, r.disk, tail)
}

// rrdLines are the rows that this node told last. The cluster's lock is held: nothing is asked here.
func (h *Host) rrdLines() string {
	now := h.m.Clock().Elapsed()
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	var b strings.Builder
	for id, r := range h.w.rows {
		if r.writer == h.name && now-r.at < statusKept {
			if r.text == "" {
				r.text = r.line(id)
				h.w.rows[id] = r
			}
			b.WriteString(r.text)
			if h.w.oldRows[id] {
				b.WriteString(oldRow(id, r.text))
			}
		}
	}
	return b.String()
}

// SetOldRow leaves a second row for a guest in .rrd, as the first VM of a new cluster has for minutes: pvestatd writes the
// format of Proxmox VE 8 until the database for the new one exists.
func (w *World) SetOldRow(id int, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.oldRows[id] = on
}

// oldRow is a guest's row in the old format, from two minutes before its present one, when it was still stopped.
func oldRow(id int, line string) string {
	f := strings.Split(line, ":")
	date, _ := strconv.ParseInt(f[5], 10, 64)
	return fmt.Sprintf("pve2.3-vm/%d:0:%s:stopped:%s:%d:%s:U:%s:U:%s:0:U:U:U:U\n", id, f[2], f[4], date-120, f[6], f[8], f[10])
}
