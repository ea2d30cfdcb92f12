package major

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

const (
	// finalManager is the last pve-manager of Proxmox VE 8.
	finalManager = "8.4.21"
	updateFirst  = "install the latest Proxmox VE 8.4 updates first: pxrun apply rolling_upgrade"

	managerQuery = `dpkg-query -W -f '${Version}' pve-manager`
	// only8 spares upgraded nodes a slow read that is not judged there.
	only8 = `case $(` + managerQuery + `) in 8.*) ;; *) exit 0;; esac; `
)

// Checklist runs pve8to9, and pbs3to4 where there is a Backup Server, with the reads that it takes to judge their messages.
var Checklist = surveyReads{
	scriptRead("version", 20, managerQuery),
	scriptRead("pve8to9", 300, only8+`command -v pve8to9 >/dev/null || exit 0; echo started; `+
		isolatedChecklistScript("pve8to9")),
	scriptRead("pbs3to4", 120, only8+`command -v proxmox-backup-manager >/dev/null || exit 0; echo started; `+
		isolatedChecklistScript("pbs3to4")),
	scriptRead("virtual", 10, `systemd-detect-virt || true`),
	scriptRead("microcode", 60, only8+`apt-cache policy intel-microcode amd64-microcode || true`),
	scriptRead("free", 20, `df -Pk / | awk 'NR == 2 { print $4 }'`),
	scriptRead("pools", 30, only8+frame.Present+
		`present /etc/pve/ceph.conf || exit 0; timeout 15 ceph --connect-timeout 10 osd pool ls 2>/dev/null || echo `+poolsUnknown),
	scriptRead("osds", 10, `ls /var/lib/ceph/osd 2>/dev/null || true`),
	grepRead("vzdump.conf", "-h", `^(maxfiles|prune-backups):`, vzdumpConf),
	grepRead("lvm.conf", "-l", thinOptionsLine, "/etc/lvm/lvm.conf /etc/lvm/lvmlocal.conf"),
	grepRead("storage.cfg", "-h", `^[a-z]|^\s*$|^\s+(maxfiles|prune-backups|monhost)\s`, storageConf),
}.survey("checklist", judgeChecklists)

func judgeChecklists(node nodeTexts) ([]Finding, error) {
	version := node["version"]
	if node["pve8to9"] == "" {
		return []Finding{{Name: "version", Kind: Blocker, Text: "pve-manager " + version + " has no pve8to9", Advice: updateFirst}}, nil
	}
	var findings []Finding
	var judged []Message
	for _, program := range []string{"pve8to9", "pbs3to4"} {
		if node[program] == "" {
			continue
		}
		messages, err := ParseChecklist([]byte(node[program]))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", program, err)
		}
		for _, m := range messages {
			if !slices.Contains(judged, m) {
				judged, findings = append(judged, m), append(findings, judgeMessage(program, m, node)...)
			}
		}
	}
	if pve.CompareVersions(version, finalManager) < 0 && !slices.ContainsFunc(findings, func(f Finding) bool { return f.Advice == updateFirst }) {
		findings = append(findings, Finding{
			Name: "version", Text: fmt.Sprintf("pve-manager is %s, but the final version for Proxmox VE 8 is %s", version, finalManager), Advice: "if the package lists are old, " + updateFirst,
		})
	}
	return mergeFindings(findings), nil
}

// mergeFindings makes one of the findings that have the same name and kind.
func mergeFindings(findings []Finding) []Finding {
	var merged []Finding
	for _, f := range findings {
		switch i := slices.IndexFunc(merged, func(o Finding) bool { return o.Name == f.Name && o.Kind == f.Kind }); {
		case i < 0:
			merged = append(merged, f)
		case !strings.Contains(merged[i].Text, f.Text):
			merged[i].Text += "; " + f.Text
		}
	}
	return merged
}
