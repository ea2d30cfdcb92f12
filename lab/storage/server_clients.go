package storage

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// This file has what a server knows about its clients: their connections, and the tasks of a Backup Server.

// connectionsTo lists the nodes that have mounted a share of a machine, and reach it.
func (w *World) connectionsTo(m *machine.Machine) (all []machine.Client) {
	kinds := map[*Node][]string{}
	w.mu.Lock()
	for _, n := range w.nodes {
		for _, e := range n.mounts {
			if e != nil && e.on == m {
				kinds[n] = append(kinds[n], e.Kind)
			}
		}
	}
	w.mu.Unlock()
	for n, mounted := range kinds {
		for _, kind := range mounted {
			if client := n.n.Machine(); client.Up() && n.reaches(kind, m.Name()) {
				all = append(all, machine.Client{Port: Kinds[kind], From: client.Addresses()[0]})
			}
		}
	}
	return all
}

// serverTask is a running task of a Backup Server.
type serverTask struct {
	UPID  string `json:"upid"`
	Node  string `json:"node"`
	Start int64  `json:"starttime"`
	Type  string `json:"worker_type"`
	ID    string `json:"worker_id"`
	User  string `json:"user"`
}

// beginBackupTask lists a guest's backup on its Backup Server until end is called.
func (w *World) beginBackupTask(s pvetool.Section, g guestConfig) (end func()) {
	e := w.find("pbs", s.Values["server"], s.Values["datastore"])
	if e == nil {
		return func() {}
	}
	kind := map[string]string{"qemu": "vm", "lxc": "ct"}[g.kind]
	task := &serverTask{Node: "localhost", Start: e.on.Now().Unix(), Type: "backup", ID: fmt.Sprintf("%s:%s/%d", e.Name, kind, g.id), User: s.Values["username"]}
	task.UPID = fmt.Sprintf(`UPID:%s:00000400:00000400:%08X:%08X:backup:%s\x3a%s-%d:%s:`, e.on.Name(), g.id, task.Start, e.Name, kind, g.id, task.User)
	w.mu.Lock()
	defer w.mu.Unlock()
	e.tasks = append(e.tasks, task)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		e.tasks = slices.DeleteFunc(e.tasks, func(other *serverTask) bool { return other == task })
	}
}

// backupManager is proxmox-backup-manager, of which only the list of running tasks in JSON is simulated.
func (w *World) backupManager(_ context.Context, p *machine.Proc) int {
	o, perr := pvetool.Parse(p.Args(), map[string]pvetool.Option{"limit": {}, "output-format": {}})
	if perr != nil || !slices.Equal(o.Positional, []string{"task", "list"}) || o.Values["output-format"] != "json" {
		return p.Fail(1, "only \"task list --output-format json\" is simulated")
	}
	limit := 50
	if given, set := o.Values["limit"]; set {
		limit, _ = strconv.Atoi(given) // 0 is refused
	}
	switch {
	case limit < 1 || limit > 1000:
		return pvetool.Die(p, 255, "Error: parameter verification failed - 'limit': value must be between 1 and 1000")
	case !p.Machine.UnitActive(units["pbs"]):
		return pvetool.Die(p, 255, "Error: client error (Connect)")
	}
	tasks := []*serverTask{}
	w.mu.Lock()
	for _, e := range w.exports {
		if e.on == p.Machine {
			tasks = append(tasks, e.tasks...)
		}
	}
	w.mu.Unlock()
	text, _ := json.Marshal(tasks[:min(limit, len(tasks))]) // plain values
	p.Println(string(text))
	return 0
}
