package health

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/oldcode"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const day = 24 * time.Hour

// Maintenance is the routine work that is due. It is apart from health: no gate and no exit status depends on it.
type Maintenance struct {
	Nodes    []NodeMaintenance `json:"nodes"`
	Backups  Backups           `json:"backups"`
	Recovery Recovery          `json:"recovery"`
	// Expiries are the certificates and subscriptions; a node without a subscription has no entry for it.
	Expiries []Expiry      `json:"expiries,omitempty"`
	Findings []pve.Finding `json:"findings,omitempty"`
	Rejected []Rejected    `json:"rejected,omitempty"`
	// Replicas are by the nodes' names in the cluster.
	Replicas map[string]storage.Replicas `json:"-"`

	unseen []blindSpot
	guests []pve.Guest
}

// NodeMaintenance is what is due on a node. nil is unknown.
type NodeMaintenance struct {
	Node    string   `json:"node"`
	Updates *Updates `json:"updates"`
	Reboot  *Reboot  `json:"reboot"`
	OldCode *OldCode `json:"old_code,omitempty"`
	// Pin is the kernel that every boot uses; "" if none is pinned.
	Pin string `json:"pin,omitempty"`
	// PinEnds says that the pin is pxrun's, which the next kernel that is not rejected ends.
	PinEnds bool `json:"pin_ends,omitempty"`
}

// Reboot is the decision that an upgrade would make, without needrestart.
type Reboot struct {
	Due     bool              `json:"due"`
	Reasons []packages.Reason `json:"reasons,omitempty"`
}

// ReadWithMaintenance is Read with the maintenance in the same round trip. It brings the cache and the lists, which must not be
// nil, up to date.
func ReadWithMaintenance(ctx context.Context, hosts []string, connect Connector, cache UpdateCache, lists *BackupLists) (Snapshot, *Maintenance) {
	kernels := slices.Concat(packages.QuickBootReads(), packages.ESPReads(), []frame.Read{versionsRead})
	api := function.Reads(function.API)
	if time.Now().After(lists.until) {
		lists.byID = nil
	}
	s := readAll(ctx, hosts, connect, func(host string, shared bool) transport.Command {
		reads := slices.Concat(kernels, boot.PendingReads(), []frame.Read{
			packages.UpgradableRead("u_updates", cache[host]), major.UnfinishedRead, subscriptionRead, proxyCertRead,
			backupLogsRead, backupTasksRead, oldcode.Read, drainrecord.StateRead, replicasRead,
		})
		if shared {
			reads = slices.Concat(reads, backupJobReads, []frame.Read{rootCertRead}, recoveryReads, guest.FailoverReads())
		} else {
			reads = append(reads, StorageConfigRead) // The readiness check needs it, and here it costs no process.
		}
		if host == hosts[0] {
			reads = append(reads, cephRead)
		}
		if host == hosts[0] && lists.byID == nil {
			return untilDeadline(ctx, withLists(probeWith(shared, slices.Concat(reads, []frame.Read{listsRead}, api)...), "$(remote 2>/dev/null)"))
		}
		return untilDeadline(ctx, probeWith(shared, append(reads, api...)...))
	})
	lists.complete(ctx, s, connect)
	return s, judgeMaintenance(s, cache, lists)
}

// untilDeadline leaves it to the caller's deadline, if there is one, when a node is given up.
func untilDeadline(ctx context.Context, probe transport.Command) transport.Command {
	if deadline, ok := ctx.Deadline(); ok {
		probe.Timeout += max(0, time.Until(deadline))
	}
	return probe
}

func judgeMaintenance(s Snapshot, cache UpdateCache, lists *BackupLists) *Maintenance {
	u := &Maintenance{Replicas: map[string]storage.Replicas{}}
	for _, n := range s.Nodes {
		replicas, _ := n.text(replicasRead.Name) // A node that was not read leaves its replicas unknown.
		u.Replicas[n.Hostname] = storage.ParseReplicas(replicas)
		u.subscription(n) // the updates depend on it
		kernels, err := packages.ParseBoot(n.answers)
		u.Nodes = append(u.Nodes, NodeMaintenance{
			Node: n.Host, Updates: u.updates(n, cache, kernels.Rejected), Reboot: u.reboot(n, kernels, err),
			Pin: kernels.Pin, PinEnds: kernels.HasLastingPin(),
		})
		u.rejected(n, kernels)
		u.esps(n)
		u.certificates(n)
		u.support(n)
	}
	if s.shared >= 0 {
		u.guests = s.Nodes[s.shared].Guests
		u.rootCertificate(s.Nodes[s.shared])
		u.strandedGuests(s.Nodes[s.shared])
		u.failover(s.Nodes[s.shared])
		u.replicas(s.Nodes[s.shared], s.States())
	}
	if half := s.cephUpgrade(); half.To != "" {
		u.warn("", "ceph_upgrade", half.String(), "ceph versions", half.Remedy())
	}
	u.oldCode(s)
	u.backups(s)
	u.warnOfLosses(u.recovery(s, lists))
	u.Findings = s.withoutGuesses(u.Findings)
	return u
}

func (u *Maintenance) warn(node, check, saw, look, remedy string) {
	u.warnOf(checks.Problem{Check: check, Node: node}, saw, look, remedy)
}

func (u *Maintenance) warnOf(p checks.Problem, saw, look, remedy string) {
	u.warnUnder(p.Check, p, saw, look, remedy)
}

// warnUnder is for a finding that is listed under another check than that of its problem.
func (u *Maintenance) warnUnder(check string, p checks.Problem, saw, look, remedy string) {
	u.Findings = append(u.Findings, pve.Finding{
		Severity: pve.Warning, Node: p.Node, Check: check, Fault: p, Saw: saw, Look: look, Remedy: remedy,
	})
}

// warnOfBackups adds a finding for each guest. They share the Group of f, from which their Saw follows by default.
func (u *Maintenance) warnOfBackups(ids []string, fault string, f pve.Finding) {
	f.Severity = cmp.Or(f.Severity, pve.Warning)
	saw := f.Saw
	for _, text := range ids {
		id, _, _ := strings.Cut(text, " ")
		f.Fault = pve.BackupsProblem(guestKey(u.guests, id), fault)
		f.Subject = text
		f.Saw = cmp.Or(saw, f.Group+": "+text)
		u.Findings = append(u.Findings, f)
	}
}

// dependents names, by a check whose read has failed, the other checks that need that read.
var dependents = map[string][]string{"updates": {"security"}, "reboot": {"packages", "rejected", "esp"}}

// unreadable reports a failed read. A node that does not answer at all is a finding of its health.
func (u *Maintenance) unreadable(n Node, check, what string, err error, look string) {
	if n.Err == nil {
		text := err.Error()
		p := checks.Problem{Check: check, Node: n.Host, Subject: subjectUnread}
		if check == "backup" { // that name is the incident's
			p.Check = "backups"
		}
		for _, other := range append([]string{p.Check}, dependents[check]...) {
			u.unseen = append(u.unseen, blindSpot{check: other})
		}
		u.warnUnder(check, p, "cannot read "+what+": "+text[strings.LastIndexByte(text, '\n')+1:], look, "")
	}
}

func (u *Maintenance) reboot(n Node, kernels packages.Boot, err error) *Reboot {
	if err == nil {
		u.nextBoot(n, kernels)
	}
	if err = cmp.Or(err, requireNextKernel(kernels)); err != nil {
		u.unreadable(n, "reboot", "the reboot status", err, "uname -r; ls /boot")
		return nil
	}
	due, reasons := kernels.Reboot(packages.RebootAuto)
	if half := n.unfinished(); half.String() != "" {
		u.warn(n.Host, "packages", half.String(), major.UnfinishedLook, half.Remedy())
	} else if slices.ContainsFunc(reasons, func(r packages.Reason) bool { return r.Code == "settings" }) {
		u.warn(n.Host, "reboot", "a reboot is due: "+strings.Join(packages.Texts(reasons), "; "), "", "pxrun apply rolling_reboot")
	} else if due && reasons[0].Code != "kernel" { // a kernel is a finding of health already
		u.warn(n.Host, "reboot", "a reboot is due: "+strings.Join(packages.Texts(reasons), "; "), "",
			oldcode.KernelCommand)
	}
	return &Reboot{Due: due, Reasons: reasons}
}

// requireNextKernel fails if the kernel of the next boot is unknown. A due reboot is then unknown too.
func requireNextKernel(kernels packages.Boot) error {
	if kernels.Next() == "" {
		return errors.New(kernels.Doubt())
	}
	return nil
}

// nextBoot names what a reboot would be refused for.
func (u *Maintenance) nextBoot(n Node, kernels packages.Boot) {
	found, err := boot.Pending(n.answers, kernels)
	if err != nil {
		u.unreadable(n, "next_boot", "the changes pending for the next boot", err, "")
	}
	for _, f := range found {
		// Without any kernel, or in the middle of an installation, another finding says it better.
		if !strings.HasPrefix(f.Name, "kernel:") || kernels.Next() != "" && n.unfinished().String() == "" {
			p := boot.Problem(n.Host, f)
			u.warnOf(p, f.Text+" ("+f.Name+")", "", f.Remedy())
		}
	}
}

// unfinished is empty unless it was read with the maintenance. A dpkg that cannot be read shows in the pending updates.
func (n Node) unfinished() major.Unfinished {
	u, _ := major.ParseUnfinished(n.answers.Get(major.UnfinishedRead.Name))
	return u
}
