package guest

import (
	"slices"
	"time"
)

// Outage is a period in which a guest that had been running ran on no node. A paused VM is not running.
type Outage struct {
	Guest int
	// Node is where the guest ran last.
	Node string
	// Start and Duration are measured on the lab's clock. The duration of an ongoing outage is the time so far.
	Start, Duration time.Duration
	Ongoing         bool
}

// Outages lists all outages in the order of their start, including the switch-over of each live migration.
func (w *World) Outages() []Outage {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := slices.Clone(w.outages)
	for i, o := range all {
		if o.Ongoing {
			all[i].Duration = w.elapsed() - o.Start
		}
	}
	return all
}

// trackOutage starts or ends an outage after the state of a guest's process has changed. The caller holds the lock.
func (w *World) trackOutage(id int) {
	lastNode, wasRunning := w.runningOn[id]
	delete(w.runningOn, id)
	for name, h := range w.hosts {
		if i := h.running[id]; i != nil && i.status() == "running" {
			w.runningOn[id] = name
		}
	}
	_, isRunning := w.runningOn[id]
	if isRunning == wasRunning {
		return
	}
	if wasRunning {
		w.outages = append(w.outages, Outage{Guest: id, Node: lastNode, Start: w.elapsed(), Ongoing: true})
		return
	}
	if i := slices.IndexFunc(w.outages, func(o Outage) bool { return o.Guest == id && o.Ongoing }); i >= 0 {
		w.outages[i].Duration = w.elapsed() - w.outages[i].Start
		w.outages[i].Ongoing = false
	}
}

// setHalted stops a VM's processors without ending its process.
func (w *World) setHalted(i *instance, state string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i.halted = state
	w.trackOutage(i.id)
}
