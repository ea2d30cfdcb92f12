package rolling_test

import (
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/lab"
)

// After each command that has worked on a drained cluster, the lab's differences must equal those that pxrun reports.

// verdictAge is how old the verdict may be when its command ends: pxrun still stores its record, and reads the nodes' states.
const verdictAge = time.Minute

// requireTrueVerdict judges the run that a command, which began at a time, has ended.
func (c *controller) requireTrueVerdict(began time.Time, code int) {
	store := &journal.Store{Dir: c.state}
	id, err := store.Find("last")
	if err != nil || code == interrupted {
		return
	}
	record, err := store.Load(id)
	if err != nil || record.Ended == nil || record.History.Last.Before(began) {
		return
	}
	var attempt summary.Builder
	for _, e := range record.Events {
		attempt.Add(e)
	}
	end := record.History.Summary
	drains := attempt.Run().Began && len(end.Nodes) > 0 && !slices.Contains([]string{"plan", "release"}, record.Command)
	if len(end.Down) > 0 || drains && (code == done || c.hasKeptLease()) {
		c.w.watch.compare(end.Down, code)
	}
}

// hasKeptLease reports whether the controller was never cut off. A run that has lost its lease gives no verdict.
func (c *controller) hasKeptLease() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.wasCut
}

func (v *watch) compare(reported []module.GuestDown, code int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.verdict = reported
	now := v.w.lab.Clock().Elapsed()
	for _, d := range reported {
		_, isWatched := v.must[d.ID]
		switch {
		case !d.Difference:
		case code == done:
			v.breach("the run succeeds, although it reports %s as a difference", d.Guest)
		case isWatched && now-v.missedAt[d.ID] > verdictAge && d.Cause != asfound.Offline:
			v.breach("%s runs, but is reported as a difference: %s", d.Guest, d.Why)
		case v.isOff(d.ID) && d.Cause != asfound.Offline && d.Cause != asfound.Pxrun:
			v.breach("its owner has switched %s off, but it is reported as a difference: %s", d.Guest, d.Why)
		}
	}
	for id := range v.must {
		wasFound := v.firstDrain > 0 && v.ranAt[id] > v.firstDrain
		if !wasFound || now-v.ranAt[id] < verdictAge || v.mayBeOff(id) {
			continue
		}
		d, named := lists.Find(reported, func(d module.GuestDown) bool { return d.ID == id })
		isLeft := d.Excuse != "" || d.Cause == asfound.Backup || d.Cause == asfound.Busy || !v.worked[d.Node] && !v.moved[id]
		if !named || !d.Difference && !isLeft {
			v.breach("guest %d has been down since %s, but is not reported as a difference: %+v", id, v.ranAt[id].Round(time.Second), d)
		}
	}
}

// noteGuest keeps the times that compare needs. where is where the guest runs now.
func (v *watch) noteGuest(id int, where []string) {
	now := v.w.lab.Clock().Elapsed()
	if len(where) == 0 {
		v.missedAt[id] = now
		return
	}
	v.ranAt[id] = now
	v.moved[id] = v.moved[id] || len(v.runs[id]) > 0 && v.runs[id][0] != where[0]
}

var ownersStop = regexp.MustCompile(`\b(?:qm|pct) (?:shutdown|stop) (\d+)|ha-manager set \w*:?(\d+) --state (?:stopped|disabled)`)

// noteOwner notes the guests that a person's script stops.
func (v *watch) noteOwner(script string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, m := range ownersStop.FindAllStringSubmatch(script, -1) {
		id, _ := strconv.Atoi(m[1] + m[2]) // digits
		v.orderedOff[id] = true
	}
}

// mayBeOff reports whether the owner of a guest has ever tried to switch it off, from outside or from inside.
func (v *watch) mayBeOff(id int) bool {
	return v.orderedOff[id] || slices.ContainsFunc(v.w.lab.Faults(), func(f lab.Fault) bool {
		return f.Kind == "guest-poweroff" && f.Package == "" && f.Value == strconv.Itoa(id)
	})
}

// isOff reports whether the owner has switched a guest off, which has not run since.
func (v *watch) isOff(id int) bool {
	at, off := v.offAt[id]
	return off && v.ranAt[id] <= at
}

// switchedOff notes that a running guest has just obeyed its owner.
func (v *watch) switchedOff(id int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.offAt[id] = v.w.lab.Clock().Elapsed()
}

// reported returns what the latest verdict says about a guest.
func (m *mix) reported(id int) (module.GuestDown, bool) {
	m.w.watch.mu.Lock()
	defer m.w.watch.mu.Unlock()
	return lists.Find(m.w.watch.verdict, func(d module.GuestDown) bool { return d.ID == id })
}
