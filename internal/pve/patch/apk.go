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
	apkNewer  = lazy.Compile(`(?m)^(\S+)-([^-\s]+-r\d+)\s+< (\S+)`)
	apkPin    = lazy.Compile(`(?m)^([^@<>=~\s]+)(?:@[^<>=~\s]+)?(?:[<=~]|><)`)
)

func apkPending(a answer, _ []entry) (p Pending, _ *Obstacle) {
	// apk only warns of a repository whose list it lacks.
	if !a.succeeded("plan") || containsAny(a.sections["plan"], "WARNING: opening", "WARNING: Ignoring") {
		return p, a.obstacle("plan", Unresolved)
	}
	for _, m := range apkChange.FindAllStringSubmatch(a.sections["plan"], -1) {
		p.Updates = append(p.Updates, Package{Name: m[1], From: m[2], To: m[3]})
	}
	planned, pins := Names(p.Updates), apkPin.FindAllStringSubmatch(a.sections["world"], -1)
	for _, m := range apkNewer.FindAllStringSubmatch(a.sections["upgradable"], -1) {
		switch update := (Package{Name: m[1], From: m[2], To: m[3]}); {
		case slices.Contains(planned, update.Name):
		case slices.ContainsFunc(pins, func(pin []string) bool { return pin[1] == update.Name }):
			p.Held = append(p.Held, update)
		default:
			p.KeptBack = append(p.KeptBack, update)
		}
	}
	return p, nil
}

func apkComplaints(text string) string { return linesWith(text, "ERROR: ", "WARNING: ") }
