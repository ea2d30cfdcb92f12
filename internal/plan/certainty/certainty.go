// Package certainty decides how much a plan can promise about a task: whether an earlier change of the same run may
// affect it. It works on footprints alone, and knows nothing of modules or hosts.
//
// A footprint says what a task reads (a Reader) and what it may write (a Change). For example, a task that reads
// /etc/hosts is only conditional after a task that writes this file, or after any shell command on the same host. A
// traits.Reach gives the extent: nothing, listed paths, Proxmox VE's objects, a host's system, or anything.
package certainty

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Level is how much the plan knows about a task on one host.
type Level int

// The levels.
const (
	// Certain means that no earlier change can affect the task. The approval covers exactly the planned changes.
	Certain Level = iota
	// Conditional means that the arguments are known, but the run decides which changes are needed. The approval covers
	// any change needed to reach the declared state.
	Conditional
	// Unknown means that an argument depends on a result that only the run has.
	Unknown
)

// Evidence is what the plan has found out about a task on one host.
type Evidence struct {
	// UnknownArguments and UnknownCondition say that the arguments, or the task's when, use a result that is not known yet.
	UnknownArguments, UnknownCondition bool
	// Cause is an earlier change that may affect the task; nil if there is none.
	Cause *Change
}

// Decide returns the level of a task.
func Decide(e Evidence) Level {
	switch {
	case e.UnknownArguments:
		return Unknown
	case e.UnknownCondition || e.Cause != nil:
		return Conditional
	}
	return Certain
}

// Change is what one task may change for one host.
type Change struct {
	// Task is the position of the task in its runbook, and Subject the host for which it acts.
	Task    int
	Subject string
	// Host is where the change happens. OnNode says that this host is a node of a cluster.
	Host   string
	OnNode bool
	Reach  traits.Reach
	Paths  []string
	// InPlace says that the paths only get another content or mode. Nothing comes into existence, and nothing disappears.
	InPlace bool
}

// Reader is what one task reads on one host.
type Reader struct {
	Host  string
	Reach traits.Reach
	Paths []string
	// ClusterWide says that the objects which the task reads belong to the whole cluster.
	ClusterWide bool
}

// Facts is the Reader of an expression that uses the facts of a host.
func Facts(host string) Reader {
	return Reader{Host: host, Reach: traits.System, Paths: []string{"/etc/hostname", "/etc/hosts", "/etc/os-release", "/etc/machine-id"}}
}

// clusterFiles is the directory in which Proxmox VE keeps its objects.
const clusterFiles = "/etc/pve"

// IsShared reports whether several hosts may see the same file at a path.
func IsShared(file string) bool { return within(file, clusterFiles) || within(file, "/mnt") }

// SeesOtherHosts reports whether a change on another host may affect the reader.
func (r Reader) SeesOtherHosts() bool {
	return r.Reach == traits.Anything || slices.ContainsFunc(r.Paths, IsShared)
}

// Affects reports whether the change may alter what a task reads.
func (c Change) Affects(r Reader) bool {
	if c.Reach == traits.Nothing {
		return false
	}
	switch r.Reach {
	case traits.Nothing:
		return false
	case traits.Anything:
		return true
	case traits.Objects:
		return c.affectsObjectReader(r)
	default: // listed paths, or a host's system
		return c.affectsFileReader(r)
	}
}

// affectsObjectReader handles a task that reads Proxmox VE's objects, such as guests or storages.
func (c Change) affectsObjectReader(r Reader) bool {
	sharesObjects := c.Host == r.Host || (c.OnNode && r.ClusterWide)
	return c.bypassesForecasts() && sharesObjects
}

func (c Change) affectsFileReader(r Reader) bool {
	switch c.Reach {
	case traits.Objects: // they are stored in /etc/pve
		return hasClusterFile(r.Paths)
	case traits.Listed:
		return c.overlaps(r)
	default: // the change may alter any file of its host, including those that other hosts see
		return c.Host == r.Host || r.SeesOtherHosts()
	}
}

// IsDirect reports whether the change may create or remove exactly what an affected task needs. That is true of the
// site's own commands and scripts (Anything), and of a change that names the task's path (Listed).
func (c Change) IsDirect() bool { return c.Reach == traits.Anything || c.Reach == traits.Listed }

// bypassesForecasts reports whether the change may alter Proxmox VE's objects unnoticed. The modules for those objects
// take each other's planned changes into account, but cannot foresee the effect of a command or of a file in /etc/pve.
func (c Change) bypassesForecasts() bool {
	return c.Reach == traits.Anything || hasClusterFile(c.Paths)
}

// overlaps reports whether one of the change's paths affects one of the reader's.
func (c Change) overlaps(r Reader) bool {
	for _, written := range c.Paths {
		if c.Host != r.Host && !IsShared(written) {
			continue
		}
		for _, read := range r.Paths {
			// A path that ends in a slash stands for all files below it.
			if written == read || (strings.HasSuffix(read, "/") && within(written, read)) {
				return true
			}
			// Creating or removing /a/b also affects readers of /a and of /a/b/c.
			if !c.InPlace && (within(read, written) || within(written, read)) {
				return true
			}
		}
	}
	return false
}

func within(file, dir string) bool {
	rest, found := strings.CutPrefix(file, strings.TrimSuffix(dir, "/"))
	return found && (rest == "" || rest[0] == '/')
}

func hasClusterFile(paths []string) bool {
	return slices.ContainsFunc(paths, func(file string) bool { return within(file, clusterFiles) })
}
