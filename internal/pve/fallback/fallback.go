// Package fallback lets a node's boot loader try a new kernel once, and the node return to the old one alone (ADR 112).
// The work is done by one shell script, which stays on the node while the attempt is open.
package fallback

import (
	_ "embed"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

var (
	//go:embed attempt.sh
	attemptFile string
	//go:embed guard.sh
	guardFile string
	//go:embed loader.sh
	loaderFile string
	//go:embed survey.sh
	surveyFile string
)

const (
	scriptFile = "/var/lib/pxrun/kernel-fallback"
	unitFile   = "/etc/systemd/system/pxrun-fallback.service"
	judgedFile = "/run/pxrun-fallback.judged"

	// timeout bounds commands that copy kernels to ESPs or run update-grub.
	timeout = 10 * time.Minute
)

func script() string {
	return shellfile.Fill(attemptFile,
		"parts", strings.Join([]string{guest.RunningFunc, surveyFile, loaderFile, guardFile}, "\n"),
		"note", kernel.FallbackNote, "mark", kernel.AttemptMark, "sent", pve.RestartNote,
		"self", scriptFile, "unit", unitFile, "judged", judgedFile, "caveat", module.UndoCaveat)
}

// SurveyCommand asks how a node can count the attempt. Limit takes its output.
func SurveyCommand() transport.Command {
	return transport.Command{Script: surveyFile + "survey", Timeout: time.Minute}
}

// Counts reports whether the boot loader counts the attempt, given the way that SurveyCommand or the node's note names.
func Counts(way string) bool { return way == "grub" || way == "grub-esp" || way == "systemd-boot" }

// Limit says what is left of the fallback on a node, and why; "" if all of it holds.
func Limit(survey string) string {
	const left = ", so the boot loader cannot record a failed boot. The node still returns to its old kernel if the new " +
		"kernel starts without a network. After a panic, a hang or a missing root file system, choose the old kernel " +
		"at the node's console"
	way, obstacle, _ := strings.Cut(strings.TrimSpace(survey), " ")
	if Counts(way) {
		return ""
	}
	switch obstacle {
	case "partition":
		return "the node has no EFI system partition that the boot loader can write to" + left
	case "custom":
		return "GRUB's menu does not read custom.cfg (see /etc/grub.d/41_custom)" + left
	case "cmdline":
		return "/etc/kernel/cmdline is missing" + left
	case "firmware":
		return "a firmware setting selects the systemd-boot entry, so the node may not return to its old kernel at all. " +
			"Clear that setting: bootctl set-default ''; bootctl set-oneshot ''"
	}
	return "pxrun does not recognize the boot loader, so the node may not return to its old kernel at all"
}

// ArmCommand makes old the default, and grants next one boot, in which it has so much time to bring up the network.
func ArmCommand(bootID, old, next string, patience time.Duration) transport.Command {
	text := script()
	return transport.Command{
		Script: text, Stdin: []byte(text + "\n"), Mutates: true, Timeout: timeout,
		Argv: []string{"arm", bootID, old, next, strconv.Itoa(int(patience.Seconds()))},
	}
}

// CheckFinishedCommand succeeds once the node will not restart itself any more.
func CheckFinishedCommand() transport.Command {
	return transport.Command{Script: "[ ! -e " + unitFile + " ] || [ -e " + judgedFile + " ]", Timeout: 20 * time.Second}
}

// RemoveCommand removes all that ArmCommand has made, or an earlier release of pxrun. If the new kernel has failed, the node keeps its
// pin, and calls the shell functions that ifFailed defines.
func RemoveCommand(ifFailed string) transport.Command {
	return transport.Command{Script: script(), Argv: []string{"end", ifFailed, ""}, Mutates: true, Timeout: timeout}
}

// UndoCommand is RemoveCommand for a journal. To reject a kernel it needs quorum, since nothing tells the cluster afterwards.
func UndoCommand(ifFailed string) transport.Command {
	c := RemoveCommand(ifFailed)
	c.Script = "[ ! -e " + scriptFile + " ] || { sh " + scriptFile + ` end "$1" share && rm -f ` + scriptFile + "; }"
	c.Argv = []string{ifFailed}
	return c
}
