package patch

import "github.com/pxrun/pxrun/internal/base/humanize"

// Remarks name the updates that a patched machine lacks, or that are not yet in effect. They are parts of its row.
func (s State) Remarks() (details []string) {
	list := func(title string, names []string) {
		if len(names) > 0 {
			details = append(details, title+" ("+humanize.Few(names, 8)+")")
		}
	}
	list("held", Names(s.Held))
	list("phased", Names(s.Phased))
	if s.NeedsReboot {
		list("needs a reboot", []string{s.RebootCause})
	}
	if s.RebootUnknown {
		details = append(details, "unknown whether it needs a reboot (dnf needs-restarting has failed)")
	}
	list("outdated until a restart", s.Outdated)
	if s.OutdatedUnknown {
		details = append(details, "unknown whether processes need a restart")
	}
	return details
}
