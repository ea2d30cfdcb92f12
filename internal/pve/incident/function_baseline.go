package incident

import (
	"maps"
	"time"
)

// WithTested returns a mark in which the named functions of a node last worked at the given time. With the zero time,
// the next reading tests them, and they must work.
func (m Baseline) WithTested(host string, names []string, at time.Time) Baseline {
	own, marked := m.Nodes[host]
	if !marked {
		return m
	}
	works := map[string]int64{}
	maps.Copy(works, own.Works)
	for _, name := range names {
		works[name] = at.Unix()
	}
	own.Works = works
	m.Nodes = maps.Clone(m.Nodes)
	m.Nodes[host] = own
	return m
}
