package changelog

import (
	"cmp"
	_ "embed"
	"net/url"
	"path"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

//go:embed survey.sh
var surveyScript string

// release is a version of a binary or source package.
type release struct{ name, version string }

func (r release) String() string { return r.name + "=" + r.version }

// bare is without the architecture.
func (r release) bare() release {
	r.name, _, _ = strings.Cut(r.name, ":")
	return r
}

// record is what apt or dpkg knows of a binary package. The parts of source are "" where they are the binary's.
type record struct {
	binary, source release
	size           int64
}

var (
	signedPart   = lazy.Compile(`-signed(-amd64|-arm64)?`)
	kernelSource = lazy.Compile(`^(proxmox|pve)-kernel(-\d+\.\d+)?$`)
)

// origin is the source whose changelog the package has. A signed kernel has that of the unsigned one.
func (r record) origin() release {
	name := cmp.Or(r.source.name, r.binary.bare().name)
	version := cmp.Or(r.source.version, rebuildSuffix.ReplaceAllString(r.binary.version, ""))
	if version != r.binary.version && same(version, r.binary.version) {
		return release{signedPart.ReplaceAllString(name, ""), r.binary.version}
	}
	return release{name, version}
}

// survey is what one host knows.
type survey struct {
	records   map[release]record
	installed []release          // sources
	archives  map[release]string // paths, by binary
	servers   map[string]string  // of changelogs, by the name of the source
}

func parseSurvey(text string) survey {
	s := survey{records: map[release]record{}, archives: map[release]string{}, servers: map[string]string{}}
	offered := []record{{}}
	for line := range strings.Lines(printable(text)) {
		f, last := strings.Fields(line), &offered[len(offered)-1]
		switch {
		case len(f) < 2:
		case f[0] == "Has:" && len(f) == 6 && f[1] != "config-files":
			r := record{binary: release{f[2], f[3]}, source: release{f[4], f[5]}}
			s.records[r.binary] = r
			s.installed = append(s.installed, r.origin())
		case f[0] == "Archive:":
			if parts := strings.Split(path.Base(f[1]), "_"); len(parts) == 3 {
				s.archives[release{parts[0], strings.ReplaceAll(parts[1], "%3a", ":")}] = f[1]
			}
		case f[0] == "Address:" && len(f) > 2:
			if address, err := url.Parse(strings.Trim(f[1], "'")); err == nil {
				s.servers[strings.TrimSuffix(f[2], ".changelog")] = address.Host
			}
		case f[0] == "Package:":
			offered = append(offered, record{binary: release{name: f[1]}})
		case f[0] == "Version:":
			last.binary.version = f[1]
		case f[0] == "Source:":
			last.source = release{f[1], strings.Trim(strings.Join(f[2:], ""), "()")}
		case f[0] == "Size:":
			last.size, _ = strconv.ParseInt(f[1], 10, 64) // 0 is unknown
		}
	}
	for _, r := range offered[1:] {
		s.records[r.binary] = r
	}
	return s
}

// predecessor is the installed version that a package with a new name follows; "" if there is none.
func (s survey) predecessor(source release) (version string) {
	kernel := kernelSource.MatchString(source.name)
	for _, have := range s.installed {
		related := have.name == source.name || (kernel && kernelSource.MatchString(have.name))
		if related && older(have.version, source.version) && older(version, have.version) {
			version = have.version
		}
	}
	return version
}

// move is the update of a binary package on a host, in the versions of its source. binary and source are the higher
// of the two versions, also in a downgrade.
type move struct {
	host           string
	binary, source release
	since          string
	downgrade      bool
}

// ends returns the higher and the lower version of an update.
func ends(v module.Version) (high, low release) {
	high, low = release{v.Package, v.After}, release{v.Package, v.Before}
	if v.Before != "" && older(v.After, v.Before) {
		return low, high
	}
	return high, low
}

// movesOf needs the records of all hosts: one that is upgraded already has forgotten its old versions.
func movesOf(host string, versions []module.Version, own survey, records map[release]record) (moves []move) {
	siblings := map[release]string{}
	for _, v := range versions {
		high, low := ends(v)
		source := cmp.Or(records[high.bare()], record{binary: high}).origin()
		m := move{host: host, binary: high, source: source, downgrade: high.version != v.After}
		numberedAlike := source.version == record{binary: high}.origin().version
		if old, known := records[low.bare()]; known || numberedAlike {
			m.since = cmp.Or(old, record{binary: low}).origin().version
		}
		siblings[source] = cmp.Or(siblings[source], m.since)
		moves = append(moves, m)
	}
	for i, m := range moves {
		if m.since == "" {
			moves[i].since = cmp.Or(siblings[m.source], own.predecessor(m.source))
		}
	}
	return moves
}
