package boot

import (
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// hooksScript prints the scripts that mention FRR, of those that run while the network comes up: the hook folders of
// ifupdown2, drop-ins of networking.service, and whatever they or the configuration call, three levels deep.
var hooksScript = shellfile.Fill(hooksFile)

//go:embed hooks.sh
var hooksFile string

var (
	upLine       = lazy.Compile(`^(pre-|post-)?up\s`)
	shellComment = lazy.Compile(`(?m)(^|\s)#.*$`)
	shellCommand = lazy.Compile(`[^;&|\n]+(\|\|)?`)
	shellWord    = lazy.Compile(`!|[\w./$@{}-]+`)
	leaves       = lazy.Compile(`^\s*(exit|return|true|:)`)

	// serviceTools hand a job to systemd and wait for it. The verbs that begin with "try" do nothing to a stopped unit.
	serviceTools = []string{"systemctl", "service", "invoke-rc.d", "deb-systemd-invoke"}
	waitingVerbs = []string{"start", "restart", "reload-or-restart", "reload", "--now"}
)

// waitsForFRR returns the first command of a script that waits for FRR's unit to start; "" if none does. A command
// after a test that FRR runs is not reached at boot. A unit in a variable counts if the script mentions FRR.
func waitsForFRR(script string) string {
	script = strings.ReplaceAll(shellComment.ReplaceAllString(script, ""), "\\\n", " ")
	script = strings.NewReplacer(">&", ">", "&>", ">").Replace(script)
	if !strings.Contains(script, "frr") {
		return ""
	}
	for _, at := range shellCommand.FindAllStringIndex(script, -1) {
		command := script[at[0]:at[1]]
		words := shellWord.FindAllString(command, -1)
		has := func(wanted ...string) bool {
			return slices.ContainsFunc(words, func(w string) bool { return slices.Contains(wanted, path.Base(w)) })
		}
		variable := slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(w, "$") })
		switch {
		case !has("frr", "frr.service") && !variable:
		case has("is-active"):
			if !has("!") && (!strings.HasSuffix(command, "||") || leaves.MatchString(script[at[1]:])) {
				return ""
			}
		case has("--no-block", "systemd-run", "disable", "mask"):
		case has(waitingVerbs...) && (has(serviceTools...) || slices.Contains(words, "/etc/init.d/frr")):
			return strings.TrimSpace(strings.TrimSuffix(command, "||"))
		}
	}
	return ""
}

// frr finds hooks that wait for FRR, whose unit waits for the network from Proxmox VE 9 on. Whether a script reaches
// such a command at boot only its author knows.
func (n network) frr() (f findings) {
	const advice = "restart FRR only if it runs: if systemctl is-active -q frr; then systemctl restart frr; fi"
	config := strings.ReplaceAll(strings.Join(n.facts["conf"], "\n"), "\\\n", " ")
	for line := range strings.SplitSeq(config, "\n") {
		if upLine.MatchString(line) && waitsForFRR(line) != "" {
			f.add(major.Blocker, "network:frr",
				fmt.Sprintf("%q in the network configuration deadlocks the boot of Proxmox VE 9", line), advice)
			break
		}
	}
	var files []string
	scripts := map[string]string{}
	for _, hook := range n.facts["hook"] {
		file, line, _ := strings.Cut(hook, " ")
		if scripts[file] == "" {
			files = append(files, file)
		}
		scripts[file] += line + "\n"
	}
	for _, file := range files {
		if command := waitsForFRR(scripts[file]); command != "" {
			f.add(major.Decision, "network:frr:"+file, fmt.Sprintf(
				"%q in %s deadlocks the boot of Proxmox VE 9 if it runs while the network comes up", command, file), advice)
		}
	}
	return f
}
