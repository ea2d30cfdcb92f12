package pvetool

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// The limits of pve-common 9.2.1, RESTEnvironment.pm.
const (
	activeLines = 25    // finished tasks fill the list up to this length
	indexBytes  = 50000 // a longer index becomes index.1
)

// activeTask is a line in the list of running and recent tasks.
type activeTask struct {
	upid  string
	end   string // time and status; "" while it runs
	saved bool   // it is in the index
}

// The numbers in a UPID.
const (
	upidPID = 2 + iota
	upidProcessStart
	upidStart
)

func (a activeTask) number(field int) int64 {
	n, _ := strconv.ParseInt(strings.Split(a.upid, ":")[field], 16, 64) // nonsense names no process
	return n
}

func (t *Tasks) ending(status string) string { return fmt.Sprintf("%08X %s", t.m.Now().Unix(), status) }

func (t *Tasks) readActive() (list []activeTask) {
	text, _ := t.m.FS.ReadFile(taskActive) // missing before the first task
	for line := range strings.SplitSeq(string(text), "\n") {
		upid, rest, _ := strings.Cut(line, " ")
		_, end, _ := strings.Cut(rest, " ")
		if strings.Count(upid, ":") > upidStart {
			list = append(list, activeTask{upid: upid, end: end, saved: end != ""})
		}
	}
	return list
}

// vanished reports whether a task's process is gone without a last word.
func (t *Tasks) vanished(a activeTask) bool {
	if a.end != "" {
		return false
	}
	worker, there := t.m.Process(int(a.number(upidPID)))
	return !there || worker.Started.Milliseconds()/10 != a.number(upidProcessStart)
}

// Sweep archives the tasks that were cut off, as each round of pvestatd does.
func (t *Tasks) Sweep() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if list := t.readActive(); slices.ContainsFunc(list, t.vanished) {
		t.writeActive(list)
	}
}

// updateActive enters a task's start or end. The lock is held.
func (t *Tasks) updateActive(task activeTask) {
	list := t.readActive()
	switch at := slices.IndexFunc(list, func(a activeTask) bool { return a.upid == task.upid }); {
	case at < 0:
		list = append(list, task)
	case !list[at].saved:
		list[at] = task
	}
	t.writeActive(list)
}

func (t *Tasks) writeActive(list []activeTask) {
	slices.SortStableFunc(list, func(a, b activeTask) int { return cmp.Compare(b.number(upidStart), a.number(upidStart)) })
	var running, finished []string
	for _, a := range list {
		if t.vanished(a) {
			a.end = t.ending("unexpected status")
		}
		if a.end == "" {
			running = append(running, a.upid+" 0\n")
			continue
		}
		finished = append(finished, a.upid+" 1 "+a.end+"\n")
		if !a.saved {
			t.archive(a)
		}
	}
	finished = finished[:min(len(finished), max(0, activeLines-len(running)))]
	t.write(taskActive, []byte(strings.Join(slices.Concat(running, finished), "")), 0o644)
}

// archive appends to the index. A full disk loses the line.
func (t *Tasks) archive(a activeTask) {
	index, err := t.m.FS.Open(taskIndex, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return
	}
	fmt.Fprintln(index, a.upid, a.end)
	_ = index.Close()
	if info, err := t.m.FS.Stat(taskIndex); err == nil && info.Size > indexBytes {
		_ = t.m.FS.Rename(taskIndex, taskIndex+".1")
	}
}
