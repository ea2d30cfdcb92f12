package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
)

// apt's exit status does not prove that an upgrade is complete. So after the installation, this file reads the host's
// packages again, compares them with the planned versions, and checks that the node can still boot. What was installed
// is recorded even if apt has failed.

// verifyAndRecordUpgrade returns an error unless the upgrade is complete. before is the host's state before the
// installation, with the planned changes in before.Upgrade. r is the result of the job that ran apt.
func verifyAndRecordUpgrade(ctx context.Context, t module.Target, before packages.State, r transport.Result) error {
	host := t.Host().Name
	after, earlier, err := readOutcome(ctx, t)
	if err != nil {
		return err
	}
	installed, missing := recordInstalledVersions(t, before, after)
	done := upgradeSummary{Run: t.Run(), Packages: installed}
	done.Kept = reportKeptConfigFiles(t, before, after, r)
	if took, ok := parseJobDuration(string(r.Stdout)); ok {
		t.Record(host, module.Phase{Name: "upgrade", Took: took})
	}
	if err := writeUpgradeSummary(ctx, t, earlier, done); err != nil {
		return err
	}
	err = verifyInstallation(r, after, missing)
	samePackages := len(done.Packages) == 0 && len(after.Versions) == len(before.Versions)
	dpkgClean := len(after.Unfinished) == 0 && !after.Interrupted
	if r.Exit != 0 && samePackages && dpkgClean {
		return module.Untouched(err) // the host is unchanged, for example because apt did not get dpkg's lock
	}
	return err
}

// recordInstalledVersions adds each planned package change that has happened to the run's report. It returns the
// installations among them, and a message for each change that has not happened.
func recordInstalledVersions(t module.Target, before, after packages.State) (installed []packages.Change, missing []string) {
	for _, c := range slices.Concat(before.Upgrade.Installs, before.Upgrade.Removes) {
		if version := after.Configured[c.Name]; version != c.To {
			missing = append(missing, fmt.Sprintf("%s is %s and should be %s", c.Name, orAbsent(version), orAbsent(c.To)))
			continue
		}
		t.Record(t.Host().Name, module.Version{Package: c.Name, Before: c.From, After: c.To})
		if removed := c.To == ""; !removed {
			installed = append(installed, c)
		}
	}
	return installed, missing
}

// verifyInstallation returns an error unless the upgrade is completely installed and the node can boot.
func verifyInstallation(r transport.Result, after packages.State, missing []string) error {
	if r.Exit != 0 {
		err := apt.Error(r, transport.Command{Argv: []string{"apt-get", "dist-upgrade"}})
		return fmt.Errorf("%w%s", err, failedUpgradeAdvice(after, string(r.Stdout)))
	}
	var failed []error
	if len(after.Unfinished) > 0 {
		failed = append(failed,
			fmt.Errorf("apt-get succeeded, but dpkg has not finished with %s%s", describeBrokenPackages(after.Unfinished), failedUpgradeAdvice(after, "")))
	}
	if len(missing) > 0 {
		failed = append(failed, fmt.Errorf("apt-get succeeded, but not every package has its new version: %s", strings.Join(missing, "; ")))
	}
	if doubt := after.Boot.Doubt(); doubt != "" && after.IsNode() {
		failed = append(failed, fmt.Errorf("the node would not boot again: %s (check: ls /boot; proxmox-boot-tool kernel list)", doubt))
	}
	return errors.Join(failed...)
}

func describeBrokenPackages(list []packages.Broken) string {
	const most = 20 // an interrupted major upgrade leaves hundreds
	var out []string
	for _, b := range list[:min(len(list), most)] {
		out = append(out, b.Name+" ("+b.State+")")
	}
	if len(list) > most {
		out = append(out, fmt.Sprintf("and %d more", len(list)-most))
	}
	return strings.Join(out, ", ")
}

// failedUpgradeAdvice says what an upgrade that failed has left, and what to do.
func failedUpgradeAdvice(after packages.State, out string) string {
	var b strings.Builder
	for line := range strings.Lines(out) {
		if strings.Contains(line, "No space left on device") {
			fmt.Fprintf(&b, "\n  saw: %s\n  check: df -h / /boot; free up space, then run again", strings.TrimSpace(line))
			break
		}
	}
	switch {
	case len(after.Unfinished) > 0 || after.Interrupted:
		fmt.Fprintf(&b, "\n  left behind: packages that dpkg has not finished with: %s\n  check: dpkg --audit; the output is in %s"+
			"\n  next: fix the cause and try again; pxrun first runs dpkg --configure -a", describeBrokenPackages(after.Unfinished), logDir)
	default:
		b.WriteString("\n  no package is left half installed; the output is in " + logDir)
	}
	return b.String()
}

func orAbsent(version string) string { return cmp.Or(version, "not installed") }

// parseJobDuration returns the duration that the job has printed in its output.
func parseJobDuration(out string) (time.Duration, bool) {
	_, rest, ok := strings.Cut(out, "pxrun: took ")
	word, _, found := strings.Cut(rest, " ")
	n, err := strconv.Atoi(word)
	return time.Duration(n) * time.Second, ok && found && err == nil && n >= 0
}
