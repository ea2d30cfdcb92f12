package lab

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// Expected is what a user is going to ask of a lab. What the lab lacks of it is not tried, and stops nothing.
type Expected struct {
	// Commands and Wanted are by host. For Loose see machine.Expectation.
	Commands map[string][]machine.Command `json:"commands,omitempty"`
	Wanted   map[string]Wanted            `json:"wanted,omitempty"`
	Loose    bool                         `json:"loose,omitempty"`
	Objects  []pvetool.Declared           `json:"objects,omitempty"`
	// Others are hosts that keep what they expect.
	Others []string `json:"others,omitempty"`
}

// Expect replaces what the lab expects.
func (l *Lab) Expect(e Expected) (err error) {
	l.expected.Store(&e)
	for _, h := range l.all() {
		if !slices.Contains(e.Others, h.spec.Name) {
			err = errors.Join(err, h.expect(e))
		}
	}
	return err
}

func (h *host) expect(e Expected) error {
	name := h.spec.Name
	h.machine.Expect(machine.Expectation{
		Commands: e.Commands[name], Loose: e.Loose, Ports: e.Wanted[name].Ports, Installed: h.standInForCommand,
		Faulty: func() bool {
			return slices.ContainsFunc(h.lab.Faults(), func(f Fault) bool { return f.Hits > 0 && cmp.Or(h.lab.net.host(f.Target), h) == h })
		},
	})
	if node := h.lab.world.Node(name); node != nil {
		for _, d := range e.Objects {
			h.lab.kept.Keep(node.API(), d)
		}
	}
	if w, given := e.Wanted[name]; given && h.machine.Up() {
		return h.standIn(w)
	}
	return nil
}

// Untried is something that a host was asked to do and that the lab cannot simulate. It went on as if it had worked.
type Untried struct {
	Host string `json:"host"`
	What string `json:"what"`
}

// untried counts what machine.Machine.NotTried is told, and remembers the count at which each thing was last told.
type untried struct {
	mu    sync.Mutex
	count int
	last  map[Untried]int
}

func (u *untried) add(host, what string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.last == nil {
		u.last = map[Untried]int{}
	}
	u.count++
	u.last[Untried{host, what}] = u.count
}

// NotTried lists what was not tried since a mark, and returns the mark of this moment. The lab starts at mark 0.
func (l *Lab) NotTried(since int) (list []Untried, mark int) {
	l.untried.mu.Lock()
	defer l.untried.mu.Unlock()
	for one, at := range l.untried.last {
		if at > since {
			list = append(list, one)
		}
	}
	slices.SortFunc(list, func(a, b Untried) int { return cmp.Or(cmp.Compare(a.What, b.What), cmp.Compare(a.Host, b.Host)) })
	return list, l.untried.count
}
