package major

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Checker runs pve8to9 alone, for Recheck.
var Checker = transport.Command{Script: isolatedChecklistScript("pve8to9"), Timeout: 5 * time.Minute}

// SelfInflicted reports whether the upgrade explains a finding of a node in some stage. cluster are the stages of all nodes. The gates
// before each drain still judge quorum and Ceph.
func SelfInflicted(f Finding, stage Stage, cluster []Stage) bool {
	unfinished := slices.Contains(cluster, Torn) || slices.Contains(cluster, Installed)
	switch f.Name {
	case nameUpdates, "microcode": // the new sources offer them
		return stage != Old
	case nameKernel, nameLXCFS, nameTime:
		return stage == Installed
	case nameMembers:
		return unfinished
	case nameCephHealth, nameCephVersions:
		return unfinished || slices.Contains(cluster, New)
	}
	return false
}

// Recheck judges the output of Checker on a node that is Installed or New. A Blocker means that the upgrade is incomplete, a Decision
// is a failure that pxrun does not know, and other failures are Notes. Warnings were reported before the upgrade and are left out.
func Recheck(stdout []byte, stage Stage) ([]Finding, error) {
	messages, err := ParseChecklist(stdout)
	if err != nil {
		return nil, fmt.Errorf("pve8to9: %w", err)
	}
	var findings []Finding
	if !slices.ContainsFunc(messages, func(m Message) bool { return m.Level == LevelPass && strings.HasPrefix(m.Text, "already upgraded") }) {
		findings = append(findings, Finding{Name: "version", Kind: Blocker, Text: "pve8to9 does not report the node as upgraded", Advice: "check proxmox-ve in pveversion -v"})
	}
	for _, m := range messages {
		for _, f := range judgeMessage("pve8to9", m, nil) {
			incomplete := f.Name == nameLXCFS || f.Name == "installation" || f.Name == "hostname"
			if SelfInflicted(f, stage, []Stage{stage}) || !incomplete && m.Level != LevelFail {
				continue
			}
			if !incomplete && !strings.HasPrefix(f.Name, "pve8to9:") {
				f.Kind, f.Repair = Note, nil
			}
			findings = append(findings, f)
		}
	}
	return mergeFindings(findings), nil
}
