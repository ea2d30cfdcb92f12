package patch

import (
	_ "embed"
	"slices"
	"strings"
)

//go:embed dnf.sh
var dnfScript string

// dnfScriptFailures are the words of rpm, dnf 4 and dnf 5 for a failed scriptlet.
var dnfScriptFailures = []string{"scriptlet failed", "scriptlet in rpm package", "Non-critical error in"}

// dnfInstalled reads lines such as "glibc x86_64 2.39-22.fc40". rpm lists imported keys as packages.
func dnfInstalled(text string) (all []entry) {
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) == 3 && f[0] != "gpg-pubkey" {
			all = append(all, entry{name: f[0], arch: f[1], version: f[2]})
		}
	}
	return all
}

func dnfPending(a answer, installed []entry) (p Pending, _ *Obstacle) {
	for _, section := range []string{"upgradable", "unheld", "security"} {
		if (section == "upgradable" || a.has(section)) && !a.succeeded(section) {
			return p, a.obstacle(section, Unresolved)
		}
	}
	// The simulation exits with 1 when it declines its own question.
	if a.has("plan") && !a.succeeded("plan") && !strings.Contains(a.sections["plan"], "Operation aborted") {
		return p, a.obstacle("plan", Unresolved)
	}
	const hasUpdates = "100"
	if a.has("preferred") && !a.succeeded("preferred") && strings.TrimSpace(a.sections["preferred-exit"]) != hasUpdates {
		return p, a.obstacle("preferred", Unresolved)
	}
	versions, security := versionsByName(installed), Names(dnfUpgrades(a.sections["security"]))
	complete := func(update Package) Package {
		update.From, update.Security = versions[update.Name], slices.Contains(security, update.Name)
		return update
	}
	for _, update := range dnfInstalls(a.sections["plan"]) {
		p.Updates = append(p.Updates, complete(update))
	}
	planned, preferred := Names(p.Updates), dnfPreferred(a.sections["preferred"])
	withoutHolds := Names(dnfInstalls(a.sections["plan-all"]))
	for _, update := range dnfUpgrades(a.sections["upgradable"]) {
		switch {
		case slices.Contains(planned, update.Name):
		case slices.Contains(preferred, update.Name) && !slices.Contains(withoutHolds, update.Name):
			p.KeptBack = append(p.KeptBack, complete(update))
		default:
			p.Held = append(p.Held, complete(update))
		}
	}
	return p, nil
}

// dnfUpgrades reads lines such as "update glibc x86_64 2.39-23.fc40".
func dnfUpgrades(text string) (all []Package) {
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) == 4 && f[0] == "update" && f[2] != "src" {
			all = append(all, Package{Name: f[1], To: strings.TrimPrefix(f[3], "0:")})
		}
	}
	return all
}

// dnfPreferred reads the names in rows such as "glibc.x86_64 2.39-23.fc40 updates". They lack the updates that a hold or a priority hides.
func dnfPreferred(text string) (names []string) {
	for line := range strings.Lines(text) {
		first, _, _ := strings.Cut(line, " ")
		if name, _, isRow := strings.CutLast(first, "."); isRow {
			names = append(names, name)
		}
	}
	return names
}

func dnfInstalls(text string) []Package { return dnfTransaction(text, "Upgrading", "Installing") }

// dnfTransaction reads the rows "name arch version repository size unit" below some headings of a simulation. dnf 4 wraps long rows.
func dnfTransaction(text string, headings ...string) (all []Package) {
	var isWanted bool
	var row []string
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		switch {
		case !strings.HasPrefix(line, " "):
			isWanted, row = slices.ContainsFunc(headings, func(h string) bool { return strings.HasPrefix(line, h) }), nil
		case isWanted && len(f) > 0 && f[0] != "replacing":
			if row = append(row, f...); len(row) >= 6 {
				all, row = append(all, Package{Name: row[0], To: strings.TrimPrefix(row[2], "0:")}), nil
			}
		}
	}
	return all
}

func dnfComplaints(text string) string {
	return linesWith(text, append([]string{"Error: ", "error: ", "Failed to ", "[FAILED]", "more space"}, dnfScriptFailures...)...)
}
