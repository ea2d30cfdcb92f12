package preview

import (
	"path"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
)

// A preview plans a Lua script by running it while skipping its changes and sleeps. If the script writes a file and
// then reads it, the preview therefore sees the old content. This file decides which reads may be wrong in that way.

// Source is where a read gets its answer.
type Source int

// The sources: Host for host:read, Guest for guest:query, GuestConfig for guest:config, Cluster for the cluster's API, Server for HTTP.
//
// When the preview skips a method that changes a guest, it simulates the effect on that guest's configuration. A later
// GuestConfig read is therefore still right.
const (
	Host Source = iota + 1
	Guest
	GuestConfig
	Cluster
	Server
)

// Read describes a script's call that changes nothing.
type Read struct {
	Source Source
	Subject
	// IsCommand says that the read is the site's own command, which may see any machine.
	IsCommand bool
	// Path is the file that is read, if any.
	Path string
}

// skippedEffects holds the changes and sleeps that the preview has skipped so far, and that the run will have
// performed at this point.
type skippedEffects struct {
	hosts   []string
	guests  []int
	outside bool // a change outside the site, such as an HTTP request
	paused  bool
}

func (p *skippedEffects) add(about Subject, e Effect) {
	switch {
	case about.Guest != 0:
		p.guests = lists.AppendNew(p.guests, about.Guest)
	case len(e.Hosts) == 0:
		p.outside = true
	default:
		p.hosts = lists.AppendNew(p.hosts, e.Hosts...)
	}
}

// doubt explains why the read may give another result in the run. It returns "" if there is no such reason.
func (p skippedEffects) doubt(r Read) string {
	switch {
	case p.mayAffect(r):
		return "reads data that the script's earlier changes may alter"
	case p.paused:
		return "reads data after a pause, which a plan skips"
	}
	return ""
}

func (p skippedEffects) mayAffect(r Read) bool {
	hostChanged := len(p.hosts) > 0
	anythingChanged := hostChanged || len(p.guests) > 0 || p.outside
	if r.IsCommand || certainty.IsShared(path.Clean(r.Path)) {
		return anythingChanged
	}
	switch r.Source {
	case Host:
		return slices.Contains(p.hosts, r.Host)
	case Guest:
		return hostChanged || slices.Contains(p.guests, r.Guest)
	case GuestConfig:
		return hostChanged
	case Cluster:
		return hostChanged || len(p.guests) > 0
	default:
		return anythingChanged
	}
}
