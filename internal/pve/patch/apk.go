package patch

import (
	_ "embed"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

//go:embed apk.sh
var apkScript string

// apkInstalled reads the fields of apk's database: P is the name, V the version, and f marks broken files or scripts.
func apkInstalled(text string) (all []entry) {
	for line := range strings.Lines(text) {
		switch field, value, _ := strings.Cut(strings.TrimSpace(line), ":"); {
		case field == "P":
			all = append(all, entry{name: value})
		case all == nil:
		case field == "V":
			all[len(all)-1].version = value
		case field == "f" && strings.ContainsAny(value, "fs"):
			all[len(all)-1].unfinished = value
		}
	}
	return all
}

var (
	apkChange = lazy.Compile(`(?m)^\([ \d/]+\) (?:Upgrading|Installing|Downgrading|Replacing) ([^ @]+)\S* \((?:(\S+) -> )?(\S+)\)`)
	// apkNewer omits the versions of tagged repositories, such as @edge, which apk uses only on request.
	apkNewer = lazy.Compile(`(?m)^(\S+)-([^-\s]+-r\d+)\s+< (\S+) *$`)
	apkPin   = lazy.Compile(`(?m)^([^@<>=~\s]+)(?:@[^<>=~\s]+)?(?:[<=~]|><)`)
)

func apkPending(a answer, installed []entry) (p Pending, _ *Obstacle) {
	// apk may only warn of a repository whose list it lacks. Its exit status also counts the packages that are broken already.
	hasFailed := !a.succeeded("plan") && unfinished(installed) == nil
	if hasFailed || containsAny(a.sections["plan"], "ERROR: ", "WARNING: opening", "WARNING: Ignoring") {
		return p, a.obstacle("plan", Unresolved)
	}
	for _, m := range apkChange.FindAllStringSubmatch(a.sections["plan"], -1) {
		p.Updates = append(p.Updates, Package{Name: m[1], From: m[2], To: m[3]})
	}
	planned, pins := Names(p.Updates), apkPin.FindAllStringSubmatch(a.sections["world"], -1)
	var isPinned bool
	for _, m := range apkNewer.FindAllStringSubmatch(a.sections["upgradable"], -1) {
		if !slices.Contains(planned, m[1]) {
			p.KeptBack = append(p.KeptBack, Package{Name: m[1], From: m[2], To: m[3]})
			isPinned = isPinned || slices.ContainsFunc(pins, func(pin []string) bool { return pin[1] == m[1] })
		}
	}
	// apk cannot simulate without its pins. It removes what is in the way, so the others most likely wait for the pinned package.
	if isPinned {
		p.Held, p.KeptBack = p.KeptBack, nil
	}
	return p, nil
}

func apkComplaints(text string) string {
	return linesWith(text, "ERROR: ", "WARNING: ", "(no such package)", "required by: ", "breaks: ")
}
