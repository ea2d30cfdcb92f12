package ha

import (
	"cmp"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
)

// scheduler is that of one round.
func (c *crm) scheduler(f features) scheduler {
	s := scheduler{mode: c.datacenter().scheduler}
	if s.mode == "dynamic" && !f.dynamic {
		s.mode = "basic"
	}
	s.census = sync.OnceValue(func() census {
		out := census{others: map[string]string{}}
		guests := guestNodes([]byte(c.textOf(".vmlist")))
		for id, g := range guests {
			if f.allGuests && c.stack.site.guests.Running(g.Node, g.sid(id)) {
				out.others[g.sid(id)] = g.Node
			}
		}
		if s.weighs() {
			out.gauges = c.gauges(guests)
		}
		return out
	})
	return s
}

// gauges takes measurements from .rrd, and the limits of guests from their configs.
func (c *crm) gauges(guests map[string]guest) map[string]gauge {
	out := map[string]gauge{}
	for line := range strings.Lines(c.textOf(".rrd")) {
		f := strings.Split(line, ":")
		switch kind, name, _ := strings.Cut(f[0], "/"); {
		case len(f) < 11:
		case strings.Contains(kind, "-node"):
			out[name] = gauge{size{decimal(f[5]), decimal(f[8])}, size{decimal(f[5]) * decimal(f[6]), decimal(f[9])}}
		case strings.Contains(kind, "-vm"):
			out[guests[name].sid(name)] = gauge{used: size{decimal(f[6]) * decimal(f[7]), decimal(f[9])}}
		}
	}
	for id, g := range guests {
		path, _ := guestFile(g.sid(id), g.Node)
		out[g.sid(id)] = gauge{limits(g.Type, c.textOf(path)), out[g.sid(id)].used}
	}
	return out
}

// limits are max-cpu and max-memory of a guest's config (get_derived_property of qemu-server and pve-container).
func limits(kind, config string) size {
	n := map[string]float64{}
	for key, value := range pvecfg.ParseGuest(config).Values {
		n[key] = decimal(strings.TrimPrefix(value, "current="))
	}
	cpus := cmp.Or(n["vcpus"], cmp.Or(n["sockets"], 1)*cmp.Or(n["cores"], 1))
	if kind == "lxc" {
		cpus = cmp.Or(n["cpulimit"], n["cores"])
	}
	return size{cpus, cmp.Or(n["memory"], 512) * (1 << 20)}
}

// textOf reads a file below /etc/pve that the scheduler can do without.
func (c *crm) textOf(name string) string {
	text, err := read(c.view, name)
	if err != nil {
		c.log("unable to read usage information - " + err.Error())
	}
	return string(text)
}

// decimal reads a number as Perl does: anything else is 0.
func decimal(text string) float64 {
	n, _ := strconv.ParseFloat(text, 64)
	return n
}
