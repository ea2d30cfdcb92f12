package failures_test

import (
	"context"
	"io"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// part is something that can fail.
type part struct{ kind, name string }

// failure is the loss of a part, with the faults that cause it in the lab.
type failure struct {
	part
	faults []lab.Fault
}

// failures lists every single failure from the description, so a row that pxrun omits is noticed.
func (c *cluster) failures() (all []failure) {
	powerOff := func(host string) []lab.Fault { return []lab.Fault{{Kind: "power-off", Target: host}} }
	locations := map[string][]lab.Fault{}
	for _, n := range c.nodes {
		all = append(all, failure{part{"node", n.name}, powerOff(n.name)})
		locations[n.location] = append(locations[n.location], powerOff(n.name)...)
	}
	for _, name := range []string{"north", "south"} {
		if locations[name] != nil {
			all = append(all, failure{part{"location", "datacenter " + name}, locations[name]})
		}
	}
	for _, site := range []string{"a", "b"} {
		f := failure{part: part{"location", "site " + site}}
		for _, host := range slices.Sorted(maps.Keys(c.sites)) {
			if c.sites[host] == site {
				f.faults = append(f.faults, powerOff(host)...)
			}
		}
		if f.faults != nil {
			all = append(all, f)
		}
	}
	for link := range c.links {
		f := failure{part: part{"link", strconv.Itoa(link)}}
		for i, n := range c.nodes {
			f.faults = append(f.faults, lab.Fault{Kind: "link-down", Target: n.name, Value: linkAddress(link, i)})
		}
		all = append(all, f)
	}
	if c.nfsHost == "nas" {
		all = append(all, failure{part{"storage_server", c.nasName()}, powerOff("nas")})
	}
	if slices.ContainsFunc(c.guests, func(g tenant) bool { return g.storage == "pool" }) {
		all = append(all, failure{part{"storage", "pool"}, []lab.Fault{{Kind: "osd-down", Target: "pve1", Value: "0"}}})
	}
	if c.qdevice {
		all = append(all, failure{part{"qdevice", arbiterAddress}, powerOff("arbiter")})
	}
	return all
}

// nasName is the name of the NAS in the table: its guest, or else its address.
func (c *cluster) nasName() string {
	for _, g := range c.guests {
		if g.system == "nas" {
			return g.sid()
		}
	}
	return nasAddress
}

// fate is what a failure does to a guest.
type fate string

const (
	unchanged fate = "unchanged"
	restarted fate = "restarted"
	down      fate = "down"
)

// aftermath is the state of the lab after a failure.
type aftermath struct {
	quorate bool
	fates   map[int]fate
	places  map[int]string
	// assignedGiB is the configured memory of the guests on each node.
	assignedGiB map[string]int
}

// recoveryTime covers fencing and all of HA's attempts. It ends before Ceph marks OSDs out and makes new copies.
const recoveryTime = 7 * time.Minute

func (c *cluster) causeFailure(t *testing.T, f failure) aftermath {
	t.Helper()
	l := c.startLab(t)
	for _, fault := range f.faults {
		_, err := l.AddFault(fault)
		require.NoError(t, err)
	}
	require.NoError(t, l.Clock().Sleep(t.Context(), recoveryTime))
	c.stopHungNAS(t, l)
	return c.observe(t, l)
}

// stopHungNAS switches off a NAS whose guest has lost its disk. The lab's machines do not read their guests' disks.
func (c *cluster) stopHungNAS(t *testing.T, l *lab.Lab) {
	for _, g := range c.guests {
		for _, on := range l.Guests().Where(g.id) {
			if g.system == "nas" && !storageAnswers(t, l, on, g.storage) {
				l.Machine("nas").PowerOff()
			}
		}
	}
}

func (c *cluster) observe(t *testing.T, l *lab.Lab) aftermath {
	t.Helper()
	a := aftermath{fates: map[int]fate{}, places: map[int]string{}, assignedGiB: map[string]int{}}
	places := l.Guests().Places()
	outages := l.Guests().Outages()
	for _, g := range c.guests {
		if g.stopped {
			require.Empty(t, places[g.id], "the stopped guest %d runs", g.id)
			a.fates[g.id] = unchanged
			continue
		}
		a.fates[g.id] = down
		if len(places[g.id]) == 0 {
			continue
		}
		require.Len(t, places[g.id], 1, "guest %d runs twice", g.id)
		on := places[g.id][0]
		a.places[g.id] = on
		a.assignedGiB[on] += g.memoryGiB
		// The pause of a live migration is shorter than a second.
		wasStopped := func(o guest.Outage) bool { return o.Guest == g.id && o.Duration > time.Second }
		switch {
		case !storageAnswers(t, l, on, g.storage):
			// The process of a guest without its disk stays, but the guest hangs.
		case slices.ContainsFunc(outages, wasStopped):
			a.fates[g.id] = restarted
		default:
			a.fates[g.id] = unchanged
		}
	}
	for _, n := range c.nodes {
		view, _ := l.Node(n.name)
		a.quorate = a.quorate || view.Quorate
	}
	return a
}

func storageAnswers(t *testing.T, l *lab.Lab, node, id string) bool {
	if id == "pool" && l.Ceph().Inactive() > 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	proc := machine.Proc{Env: map[string]string{"PATH": "/usr/sbin:/usr/bin"}, Stdout: io.Discard, Stderr: io.Discard}
	return l.Machine(node).Shell(ctx, "pvesm status --storage "+id+" | grep -w active", proc) == 0
}
