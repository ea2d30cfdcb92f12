package major

import (
	_ "embed"
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/sshd"
)

//go:embed ssh_settings.sh
var sshSettingsScript string

// Incompatible finds what is sure to break on Proxmox VE 9. All its findings are blockers.
var Incompatible = surveyReads{
	initsRead,
	scriptRead("ssh_settings", 30, sshSettingsScript),
}.survey("containers and SSH settings", func(node nodeTexts) ([]Finding, error) {
	return append(runningOldContainers(containerInits(node["inits"])), rejectedSSHSettings(node["ssh_settings"])...), nil
})

func runningOldContainers(inits map[string]string) []Finding {
	var findings []Finding
	for _, id := range slices.Sorted(maps.Keys(inits)) {
		if systemd, err := strconv.Atoi(inits[id]); err == nil && systemd < systemdCgroup2 {
			f := oldContainer(id)
			f.Name, f.Kind, f.Text = "container:running:"+id, Blocker, "the running "+f.Text
			findings = append(findings, f)
		}
	}
	return findings
}

var (
	numberedLine = lazy.Compile(`(?m)^(/.*?:\d+):(.*)`)
	// removedKeyType matches a list that sshkey_names_valid2 accepts in OpenSSH 9.2 and rejects in 10.0: one with DSA, or
	// with a short name such as RSA.
	removedKeyType = lazy.Compile(`(?i)dss|ssh-d|(^|[+^,])(dsa|rsa|ecdsa|ed25519)(-sk)?(,|$)`)
)

// rejectedSSHSettings ignores Match and Host, because OpenSSH also validates the blocks that do not apply.
// It does not validate a list of removals, which begins with "-".
func rejectedSSHSettings(lines string) []Finding {
	var findings []Finding
	for _, m := range numberedLine.FindAllStringSubmatch(lines, -1) {
		place, setting := m[1], m[2]
		f := Finding{Name: "ssh:" + place, Kind: Blocker, Text: place + ": SSH would stop working, because OpenSSH 10 of Debian 13 rejects "}
		switch _, args := sshd.Directive(setting); {
		case setting == "%":
			f.Text += "an unknown % token"
			f.Advice = "remove the percent sign for the upgrade; afterwards, write it as %%"
		case len(args) > 0 && removedKeyType.MatchString(args[0]) && args[0][0] != '-':
			f.Text += args[0]
			f.Advice = "remove DSA (ssh-dss) and short names such as RSA from the line. If a login needs a DSA key, replace that key first"
		default:
			continue
		}
		findings = append(findings, f)
	}
	return findings
}
