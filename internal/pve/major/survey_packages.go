package major

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

var packageSurveyReads = append(packages.Select("files", "installed", "interrupted", "held", "origins"),
	frame.Read{Name: "pins", Seconds: 5, Command: `sh -c 'for f in /etc/apt/preferences /etc/apt/preferences.d/*; do if [ -f "$f" ]; then grep -H -i "^Pin:" "$f"; fi; done; true'`},
	frame.Read{Name: "default_release", Seconds: 10, Command: "apt-config dump APT::Default-Release"},
	frame.Read{Name: "obsolete", Seconds: 60, Command: `apt list '?obsolete'`},
	frame.Read{Name: "free", Seconds: 10, Command: "df -PB1 /"},
)

// Packages examines what would make apt fail on a node of 8, or succeed with a bad result.
var Packages = Survey{
	Subject: "packages",
	Command: frame.Command(5*time.Minute, packageSurveyReads...),
	Judge: func(stdout []byte) ([]Finding, error) {
		answers, err := frame.Split(transport.Result{Stdout: stdout}, frame.Command(0, packageSurveyReads...))
		if err != nil {
			return nil, err
		}
		return packageFindings(answers)
	},
}

func packageFindings(answers frame.Answers) ([]Finding, error) {
	if err := requireAnswers(answers, packageSurveyReads); err != nil {
		return nil, err
	}
	text := func(name string) string { return strings.TrimSpace(string(answers.Get(name).Text)) }
	s := packages.State{
		Versions: pve.ParsePresentPackages(answers.Get("installed").Text), Configured: pve.ParsePackages(answers.Get("installed").Text),
		Files: pve.ParseSourceFiles(answers.Get("files").Text), Indexes: pve.ParseIndexes(answers.Get("origins").Text),
		Held: strings.Fields(text("held")), Interrupted: text("interrupted") != "",
	}
	space, err := rootSpaceFindings(text("free"))
	return slices.Concat(installedFindings(s), aptPinFindings(text("pins"), text("default_release")), foreignFindings(s, text("obsolete")), space), err
}

// PackageBlockers are the blockers of Packages that the state of a node of 8 shows, for runbooks without major_check.
func PackageBlockers(s packages.State) packages.Objections {
	var out packages.Objections
	for _, f := range installedFindings(s) {
		if f.Kind == Blocker {
			out = append(out, packages.Objection{Diagnosis: module.Diagnosis{Saw: f.Text, Want: "a fully updated Proxmox VE 8", Fix: f.Advice}})
		}
	}
	return out
}

func installedFindings(s packages.State) []Finding {
	var out []Finding
	for _, p := range []struct{ name, least, harm string }{
		{"openssh-server", "1:9.2p1-2+deb12u7", "SSH logins fail during much of the upgrade"},
		{"qemu-server", "8.4.3", "live migration to a Proxmox VE 9 node can fail"},
	} {
		if have := s.Versions[p.name]; have != "" && !packages.AtLeast(have, p.least) {
			out = append(out, Finding{
				Name: "package:" + p.name, Kind: Blocker, Text: fmt.Sprintf("%s %s is older than %s: %s", p.name, have, p.least, p.harm),
				Advice: "install the latest Proxmox VE 8 updates first: pxrun apply rolling_upgrade",
			})
		}
	}
	if s.Interrupted || len(s.Versions) != len(s.Configured) {
		out = append(out, Finding{Name: "dpkg", Kind: Blocker, Text: "dpkg has not finished an earlier installation", Advice: "see dpkg --audit, then run dpkg --configure -a"})
	}
	for _, name := range s.Held {
		f := Finding{Name: "hold:" + name, Kind: Decision, Text: name + " is on hold and would stay at its version for bookworm", Advice: "apt-mark unhold " + name}
		if isVital(name) {
			f.Kind = Blocker
		}
		out = append(out, f)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Versions)) {
		if strings.HasPrefix(name, "firmware-") {
			out = append(out, Finding{
				Name: "firmware:" + name, Kind: Decision, Advice: "apt-get remove " + name,
				Text: name + " is installed: most of Debian's firmware packages conflict with pve-firmware, and apt would then remove proxmox-ve",
			})
		}
	}
	return out
}

var (
	// preferencesName matches the file names that apt reads (apt_preferences(5)).
	preferencesName = lazy.Compile(`/([\w-]+|[\w.-]+\.pref)$`)
	namesBookworm   = lazy.Compile(`(?m)[ ="](bookworm|oldstable|12)(["*,]|\s*$)`)
)

func aptPinFindings(pins, defaultRelease string) []Finding {
	var out []Finding
	files := pve.ParseSourceFiles([]byte(pins))
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if m := preferencesName.FindStringSubmatch(path); m != nil {
			out = append(out, Finding{
				Name: "pin:" + m[1], Kind: Decision, Advice: "remove the pins that were meant for Proxmox VE 8",
				Text: fmt.Sprintf("%s can keep packages at their old versions (%s)", path, strings.ReplaceAll(strings.TrimSpace(files[path]), "\n", "; ")),
			})
		}
	}
	if namesBookworm.MatchString(defaultRelease) {
		out = append(out, Finding{Name: "apt:default-release", Kind: Blocker, Text: "apt is tied to bookworm: " + defaultRelease, Advice: "remove that line from /etc/apt/apt.conf or /etc/apt/apt.conf.d"})
	}
	return out
}

func foreignFindings(s packages.State, obsolete string) []Finding {
	var out []Finding
	if sources, _ := (SourceChoices{}).split(s); len(sources.Disabled) > 0 {
		out = append(out, Finding{
			Name: "repositories:foreign", Kind: Note, Text: "the upgrade disables these repositories unless the allow_repositories argument " +
				"of the major_download module lists them: " + strings.Join(sources.Disabled, ", "),
			Advice: "after the upgrade, change their suites to trixie and enable them again",
		})
	}
	// Without the lists of bookworm, apt takes all of its packages for obsolete.
	for _, origin := range []string{"Debian", "Proxmox"} {
		if !slices.ContainsFunc(s.Indexes, func(x pve.Index) bool { return x.Origin == origin && x.Codename == oldSuite }) {
			return out
		}
	}
	var names []string
	for line := range strings.Lines(obsolete) {
		if name, _, ok := strings.Cut(line, "/"); ok && s.Versions[name] != "" && !strings.Contains(name, "-kernel-") {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		out = append(out, Finding{
			Name: "packages:foreign", Kind: Note, Text: "no repository offers these packages, so they are not upgraded: " + strings.Join(names, ", "),
			Advice: "check that they work on Debian 13, or remove them",
		})
	}
	return out
}

// rootSpaceFindings is a decision and not a blocker, since min_free_root can be lowered.
func rootSpaceFindings(df string) ([]Finding, error) {
	const needed = 5 << 30
	lastLine := df[strings.LastIndex(df, "\n")+1:]
	root, _ := pve.ParseDiskFree(lastLine)
	if root.Total == 0 {
		return nil, fmt.Errorf("cannot parse the free space: %q", df)
	}
	if root.Free >= needed {
		return nil, nil
	}
	advice := permit.Attribute("min_free_root").Then(", a limit of the major_download task").
		After("free up space (apt-get clean, old kernels, logs). To continue with less space, also set a lower ")
	return []Finding{{
		Name: "space:root", Kind: Decision,
		Text:   fmt.Sprintf("%s free at /, and the upgrade needs %s in addition to the download", packages.Bytes(root.Free), packages.Bytes(needed)),
		Advice: advice.String(), AdviceValue: advice,
	}}, nil
}
