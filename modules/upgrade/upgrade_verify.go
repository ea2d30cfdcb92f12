package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
)

// apt's exit status does not prove that an upgrade is complete. So after the installation, this file reads the host's
// packages again, compares them with the planned versions, and checks that the node can still boot. What was installed
// is recorded even if apt has failed.
//
// The packages alone do not show later what was installed, so a summary is stored on the host (packages.State.Summary). The
// user is told of modified configuration files that dpkg has kept, with the new version next to them as in
// /etc/issue.dpkg-dist.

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

// reportKeptConfigFiles records and returns the files that a run of dpkg has kept.
func reportKeptConfigFiles(t module.Target, before, after packages.State, r transport.Result) []string {
	host, paths := t.Host().Name, keptConfigFiles(before, after, string(r.Stdout)+"\n"+string(r.Stderr))
	for _, path := range paths {
		t.Record(host, module.KeptFile{Path: path, New: newConfigPath(after, path)})
		t.Warn(host, fmt.Sprintf("%s was modified on this node and is kept; compare it with the package's version in %s", path, newConfigPath(after, path)))
	}
	return paths
}

// keptConfigFiles returns the configuration files that dpkg kept although their package has a new version. They are
// named in dpkg's output, or a new version has appeared next to them.
func keptConfigFiles(before, after packages.State, out string) []string {
	var list []string
	for line := range strings.Lines(out) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "Configuration file '"); ok {
			path, _, _ = strings.Cut(path, "'")
			list = append(list, path)
		}
	}
	for _, path := range after.Offered { // such as /etc/issue.dpkg-dist
		if !slices.Contains(before.Offered, path) {
			list = append(list, path[:strings.LastIndexByte(path, '.')])
		}
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(path string) bool { return newConfigPath(after, path) == "" })
}

// newConfigPath returns the path of the package's version of a kept file, or "". It ignores .dpkg-new files, because
// every configuration file of an unpacked package has one.
func newConfigPath(after packages.State, path string) string {
	for _, suffix := range []string{".dpkg-dist", ".ucf-dist"} {
		if slices.Contains(after.Offered, path+suffix) {
			return path + suffix
		}
	}
	return ""
}

type upgradeSummary struct {
	Run      string            `json:"run"`
	Packages []packages.Change `json:"packages"`
	Kept     []string          `json:"kept,omitempty"` // modified configuration files that dpkg did not replace
}

// writeUpgradeSummary stores done, the latest installation, merged with earlier, which is what the same run had installed
// before, for example before a resume. The task's outputs are read from this summary.
func writeUpgradeSummary(ctx context.Context, t module.Target, earlier, done upgradeSummary) error {
	for _, c := range earlier.Packages {
		if !slices.ContainsFunc(done.Packages, func(d packages.Change) bool { return d.Name == c.Name }) {
			done.Packages = append(done.Packages, c)
		}
	}
	done.Kept = lists.AppendNew(done.Kept, earlier.Kept...)
	text, err := json.Marshal(done)
	if err != nil {
		return err
	}
	conn, err := t.Conn(ctx, t.Host().Name)
	if err != nil {
		return err
	}
	if err := conn.Put(ctx, transport.File{Path: summaryFile, Content: bytes.NewReader(text), Mode: 0o644}); err != nil {
		t.Warn(t.Host().Name, "cannot write the upgrade summary to "+summaryFile+": "+err.Error())
	}
	return nil
}

// readOutcome reads the host's packages and this run's upgrade summary. The summary is empty if another run made the
// last upgrade.
func readOutcome(ctx context.Context, t module.Target) (packages.State, upgradeSummary, error) {
	s, err := readPackages(ctx, t)
	return s, summaryOfRun(t, s), err
}

func summaryOfRun(t module.Target, s packages.State) (done upgradeSummary) {
	if json.Unmarshal(s.Summary, &done) != nil || done.Run != t.Run() || done.Run == "" {
		done = upgradeSummary{} // none, or cut off by a full disk
	}
	return done
}
