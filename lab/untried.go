package lab

import (
	"cmp"
	"slices"
	"sync"
)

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
