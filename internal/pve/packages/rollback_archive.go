package packages

import (
	"cmp"
	"maps"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// ArchiveDir keeps what takes upgrades back: see the package pkgarchive.
const ArchiveDir = "/var/lib/pxrun/wayback"

// RollbackArchive is what an upgrade needs to know of ArchiveDir.
type RollbackArchive struct {
	// Current are the words of the file that says which upgrade is secured.
	Current []string
	// Archives is the space that deleting them would free.
	Archives Space
}

var wayBackRead = frame.Read{Name: "wayback", Seconds: 10, Command: `sh -c 'cd ` + ArchiveDir + ` || exit
space=$(df -PB1 .) && printf "df %s\n" "${space#*Mounted on?}"
stat -c "size %s" ./*/*.deb 2>/dev/null
[ ! -r current ] || sed "s/^/current /" current; true'`}

func parseWayBack(text string) (w RollbackArchive) {
	for line := range strings.Lines(text) {
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case f[0] == "current":
			w.Current = append(w.Current, f[1:]...)
		case f[0] == "size":
			w.Archives.Free += number(f[1])
		case f[0] == "df":
			row, _ := pve.ParseDiskFree(strings.TrimPrefix(line, "df"))
			w.Archives.Mount = row.Mount
		}
	}
	return w
}

// reclaimed is the free space without the archives of the way back.
func (s State) reclaimed() map[string]Space {
	free := maps.Clone(s.Free)
	for at, space := range free {
		if space.Mount == s.WayBack.Archives.Mount {
			space.Free += s.WayBack.Archives.Free
			free[at] = space
		}
	}
	return free
}

// Needs is what the checks of an upgrade want free where the way back lies. Until that exists, it is taken to be on /.
func (s State) Needs(l Limits) (bytes int64) {
	mount := cmp.Or(s.WayBack.Archives.Mount, s.Free["/"].Mount)
	if s.Free["/"].Mount == mount {
		bytes = l.FreeRoot
	}
	if s.Free["/boot"].Mount == mount {
		bytes = max(bytes, l.FreeBoot, s.kernelSpace(l))
	}
	return bytes + s.Download()
}

// LacksSpace reports whether an upgrade passes its checks only if the way back gives up archives.
func (s State) LacksSpace(l Limits) bool {
	l.Reclaim = false
	return len(s.space(l)) > 0
}

// spaceAdvice names the way back to an upgrade that does not take its space by itself.
func (s State) spaceAdvice(l Limits) string {
	const advice = "free up space (apt-get clean, old logs)"
	kept := s.WayBack.Archives
	if l.Reclaim || kept.Free == 0 || kept.Mount != s.Free["/"].Mount {
		return advice
	}
	return advice + "; rm -r " + ArchiveDir + " frees " + Bytes(kept.Free) + ", but earlier upgrades can then no longer be rolled back"
}
