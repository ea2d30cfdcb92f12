package lab

import "github.com/pxrun/pxrun/lab/storage"

// Holdings counts the copies of all data that a user would miss. A test compares two results to find what was lost.
// complete is false if no node can read the guests' configs.
func (l *Lab) Holdings() (all map[storage.Holding]int, complete bool) {
	all, complete = l.storage.Holdings()
	for uuid, name := range l.ceph.OSDs() {
		all[storage.Holding{Kind: "OSD", Name: name + " " + uuid}] = 1
	}
	return all, complete
}

// FaultsAdded counts the faults that were ever added, also those that are cleared.
func (l *Lab) FaultsAdded() int {
	l.faults.mu.Lock()
	defer l.faults.mu.Unlock()
	return l.faults.last
}
