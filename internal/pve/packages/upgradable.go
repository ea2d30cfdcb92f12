package packages

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// Upgradable is apt's list of installed packages that have a newer version.
type Upgradable struct {
	// Fingerprint identifies the files that apt made the list from.
	Fingerprint string   `json:"fingerprint"`
	Names       []string `json:"names"`
	// Security are those whose new version is in a security suite.
	Security []string `json:"security"`
	// Versions are the newer ones. A list that an older pxrun has cached lacks them.
	Versions map[string]string `json:"versions,omitempty"`
}

// Lists describes a node's package lists.
type Lists struct {
	// Fetched is zero if the sources have changed since.
	Fetched time.Time
	// PVE and Security report whether there is a list of Proxmox VE, and of a security suite.
	PVE, Security bool
	// Open reports whether a list of Proxmox VE is from a server that needs no subscription.
	Open bool
}

// upgradableScript prints the age of the lists, the fingerprint, the lists, and then apt's answer unless the fingerprint is $1.
// NoLocking keeps an upgrade from taking this apt for one that installs.
const upgradableScript = `folder=; ` + listAgeByFiles + `
f=$(stat -L -c "%n %s %y" /var/lib/dpkg/status ` + listsDir + `/* /etc/apt/sources.list /etc/apt/preferences /etc/apt/apt.conf /etc/apt/*.d/* 2>&1 | sha256sum)
f=${f%% *}; echo "$f"
echo ` + listsDir + `/*_Packages*
[ -n "$f" ] && [ "$f" = "$1" ] || exec apt -o Debug::NoLocking=1 list --upgradable`

// UpgradableRead starts apt only if its files have changed since known was read. It fetches nothing and takes no lock.
func UpgradableRead(name string, known Upgradable) frame.Read {
	return frame.Read{Name: name, Seconds: 20, Command: shellescape.QuoteCommand([]string{"sh", "-c", upgradableScript, "sh", known.Fingerprint})}
}

// UncachedUpgradableRead is a slower UpgradableRead that writes nothing: apt would otherwise rebuild its outdated cache.
func UncachedUpgradableRead(name string) frame.Read {
	script := upgradableScript + " -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache="
	return frame.Read{Name: name, Seconds: 50, Command: shellescape.QuoteCommand([]string{"sh", "-c", script, "sh", ""})}
}

// ParseUpgradable reads the output of a successful UpgradableRead. now is the node's time.
func ParseUpgradable(text string, known Upgradable, now time.Time) (Upgradable, Lists, error) {
	parts := strings.SplitN(text, "\n", 4)
	age, err := strconv.ParseInt(parts[0], 10, 64)
	if err != nil || len(parts) < 4 {
		return Upgradable{}, Lists{}, fmt.Errorf("unexpected output %q", parts[0])
	}
	var lists Lists
	if fetched := time.Unix(now.Unix()-max(age, 0), 0).UTC(); fetched.Year() > 1970 {
		lists.Fetched = fetched
	}
	for file := range strings.FieldsSeq(parts[2]) {
		_, index, _ := strings.Cut(file, "_dists_")
		if strings.Contains(index, "_pve") || strings.Contains(file, "pve_dists_") {
			lists.PVE, lists.Open = true, lists.Open || !strings.Contains(file, "/enterprise.proxmox.com_")
		}
		lists.Security = lists.Security || strings.Contains(index, "-security_")
	}
	if parts[1] != "" && parts[1] == known.Fingerprint {
		return known, lists, nil
	}
	u := Upgradable{Fingerprint: parts[1], Versions: map[string]string{}}
	for line := range strings.Lines(parts[3]) {
		word, rest, _ := strings.Cut(line, " ")
		name, suites, isPackage := strings.Cut(word, "/")
		switch {
		case isPackage:
			u.Names = append(u.Names, name)
			u.Versions[name], _, _ = strings.Cut(rest, " ")
			if strings.Contains(suites+",", "-security,") {
				u.Security = append(u.Security, name)
			}
		case strings.TrimSpace(line) != "" && !strings.HasSuffix(word, ":") && !strings.HasPrefix(word, "Listing"):
			return Upgradable{}, lists, fmt.Errorf("unexpected output of apt list: %q", strings.TrimSpace(line))
		}
	}
	return u, lists, nil
}

// Without leaves out the rejected versions, of which apt may not know yet.
func (u Upgradable) Without(rs Rejections) Upgradable {
	rejected := func(name string) bool { return rs.Has(name, u.Versions[name]) }
	u.Names = slices.DeleteFunc(slices.Clone(u.Names), rejected)
	u.Security = slices.DeleteFunc(slices.Clone(u.Security), rejected)
	return u
}
