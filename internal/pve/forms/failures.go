package forms

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/unread"
)

var (
	// reportedByReader are the reads whose failure has a more specific problem, such as ceph_unavailable or zfs:NODE:unread.
	reportedByReader = strings.Fields(journalSearches + ` i_boot_errors i_tasks i_packages i_running i_agents i_backups i_replication
		i_uptime i_now i_boot_id f_requests f_tools f_nftables f_reports f_daemons
		id pmxcfs quorum conf members storages datacenter users mappings configs replication running workers
		ha_commands ha_lrm ha_rrd ha_quorate ha_time ha_guests ha_manager ha_resources ha_groups ha_rules
		ceph ceph_conf ceph_notes h_ceph osds h_zfs h_drbd zfs_pools h_shares h_sshd h_reloads well_storages
		simulation uris busy unfinished old_code
		u_updates u_subscription u_proxy_cert u_root_cert u_backups u_backup_tasks u_recovery u_replicas
		boot_packages boot_loader boot_staged boot_network boot_hooks boot_cards boot_dkms boot_system boot_shared
		boot_kernel boot_since boot_maps boot_flag boot_pins boot_files boot_notes boot_settings`)

	// answeredByStatus are the reads whose exit status 1 or 2 can say "no": a search has no match, a name is unknown, or a
	// daemon is stopped, which another check reports.
	answeredByStatus = strings.Fields(`joining resolve fqdn links stats audit esps h_locks h_ceph_installed boot_ceph zfs_tools`)

	// absence matches the complaints about a file, program or daemon that a host need not have.
	absence = lazy.Compile(`(?m)^(cat|ls|stat|sed|grep|head|tail|timeout|\S*sh): .*(No such file|not found|can't cd)|` +
		`^\S+: not found$|Could not open file or uri|not been booted with systemd|(talk|connection) to daemon|[Nn]o journal (file|boot)`)
	// errorLine matches an error that a program prints although it exits with 0.
	errorLine = lazy.Compile(`(?i)^\s*(error|fatal|E)[:!] `)
)

// TimedOut reports whether an exit status is that of timeout(1), after SIGTERM or SIGKILL.
func TimedOut(exit int) bool { return exit == 124 || exit == 137 }

// Failure returns a read as unread if it has ended with an error or a time-out.
func (f Family) Failure(read string, exit int, answer []byte) List {
	i := slices.IndexFunc(byRead()[read], f.uses)
	if exit == 0 || i < 0 || slices.Contains(reportedByReader, read) {
		return nil
	}
	e := byRead()[read][i]
	text := strings.TrimSpace(string(answer))
	lines := strings.Split(text, "\n")
	// The first error names the cause, and later ones often only follow from it.
	why := cmp.Or(lists.First(lines, errorLine.MatchString), lines[len(lines)-1], fmt.Sprint("exit ", exit))
	noMatch := exit == 1 && text == "" && e.weight == Minor
	saysNo := exit <= 2 && slices.Contains(answeredByStatus, read)
	switch {
	case TimedOut(exit):
		why = "no response within the time limit"
	case exit == e.exit, noMatch, saysNo, absence.MatchString(text):
		return nil
	}
	u := e.unread(read, why)
	u.Failed = true
	if e.optional {
		u.Weight = Minor
	}
	return List{u}
}

func (f form) unread(read, text string) Unread {
	cause := unread.Output(f.program, text)
	cause.Failed = errorLine.MatchString(text)
	return Unread{Error: cause, Read: read, Weight: f.weight, Partial: f.partial, hides: f.hides}
}
