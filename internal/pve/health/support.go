package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

func (u *Maintenance) support(n Node) {
	const majorUpgrade = "pxrun apply major_upgrade"
	major := pve.Major(n.Version())
	u.warnOfRelease(n.Time, "pve", "Proxmox VE", releases.PVE, major, majorUpgrade)

	version, _ := n.text("h_ceph_installed") // empty without daemons
	next := releases.Ceph.Of(pve.Major(version) + 1)
	fix := "pxrun apply ceph_upgrade --arg to=" + next.Name
	switch {
	case next.From == "":
		fix = "update pxrun"
	case !slices.Contains(releases.CephOn(major, false), next.Name):
		fix = majorUpgrade + ", then " + fix
	}
	u.warnOfRelease(n.Time, "ceph", "Ceph", releases.Ceph, pve.Major(version), fix)
}

func (u *Maintenance) warnOfRelease(now time.Time, key, product string, table releases.Table, major int, fix string) {
	p := checks.Problem{Check: "support", Subject: fmt.Sprint(key, "-", major)}
	saw := fmt.Sprint(product, " ", major)
	switch end, err := time.Parse(time.DateOnly, table.Of(major).End); {
	case major > table.Last():
		p.Subject += ":newer"
		saw += releases.Newer
	case err != nil || end.Sub(now) > 90*day:
		return
	default:
		saw = "support for " + saw + " " + expires(end, now)
	}
	if major >= table.Last() {
		fix = "update pxrun"
	}
	if !slices.ContainsFunc(u.Findings, func(f pve.Finding) bool { return f.Fault.Name() == p.Name() }) {
		u.warnOf(p, saw, "", fix)
	}
}
