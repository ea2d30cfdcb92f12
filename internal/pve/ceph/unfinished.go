package ceph

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

// IfDaemons ends a script on a node that has no daemon of Ceph.
const IfDaemons = `set -- /var/lib/ceph/mon/ceph-* /var/lib/ceph/mgr/ceph-* /var/lib/ceph/osd/ceph-* /var/lib/ceph/mds/ceph-*
for d in "$@" none; do [ ! -d "$d" ] || break; done
[ "$d" != none ] || exit 0
`

// Versions counts the running daemons by kind and version banner.
type Versions map[string]map[string]int

// ParseVersions reads the answer to the question "versions". It is nil if there is none.
func ParseVersions(text string) Versions {
	var v Versions
	if json.NewDecoder(strings.NewReader(text[max(0, strings.Index(text, "{")):])).Decode(&v) != nil {
		return nil
	}
	return v
}

// Unfinished is an upgrade to another release that has begun and not ended. The zero value means that there is none.
type Unfinished struct {
	From, To string
	// Behind are the kinds of daemons of which some run a release older than To.
	Behind []string
}

// Unfinished compares the running daemons with each other, and with the versions installed on nodes that have daemons.
func (v Versions) Unfinished(installed ...string) Unfinished {
	oldest, newest := map[string]int{}, 0
	for _, version := range installed {
		newest = max(newest, pve.Major(version))
	}
	for _, kind := range RestartOrder {
		for banner := range v[kind] {
			if major := pve.Major(strings.TrimPrefix(banner, "ceph version ")); major > 0 {
				oldest[kind], newest = min(major, cmp.Or(oldest[kind], major)), max(newest, major)
			}
		}
	}
	from := newest
	behind := slices.DeleteFunc(slices.Clone(RestartOrder), func(kind string) bool { return cmp.Or(oldest[kind], newest) == newest })
	for _, kind := range behind {
		from = min(from, oldest[kind])
	}
	if from == newest {
		return Unfinished{}
	}
	name := func(major int) string { return cmp.Or(releases.Ceph.Of(major).Name, strconv.Itoa(major)) }
	return Unfinished{From: name(from), To: name(newest), Behind: behind}
}

func (u Unfinished) String() string {
	return fmt.Sprintf("the upgrade of Ceph to %s is unfinished (still on %s: %s)", u.To, u.From, strings.Join(u.Behind, ", "))
}

// FinishByHand is the remedy for an unfinished upgrade that pxrun does not make.
const FinishByHand = "finish the upgrade by Proxmox's guide, or update pxrun"

// Remedy says how to finish it.
func (u Unfinished) Remedy() string {
	if _, supported := StepTo(u.To); !supported {
		return "do not reboot any node; " + FinishByHand
	}
	return "do not reboot any node; finish the upgrade with pxrun resume, or pxrun apply ceph_upgrade --arg to=" + u.To
}
