package forms

import "github.com/pxrun/pxrun/internal/base/unread"

// This file has the forms of scripts that do not run in a frame. Their parsers call these functions.

const serverKinds = `(access|gateway|dns|qdevice|server|monitor|osd|mount|target)`

var (
	locations = all(some(`^(own|disk|mounted|`+serverKinds+`) `),
		where(`^`+serverKinds+` \S+ \S+ +\S`, `^\S+ \S+ \S+ +(routed$|[[:xdigit:].:]+ (.* )?dev \S)`))
	ownAddresses = where(`^own `, `^own - [[:xdigit:]]*[.:]`)
	rebootNotes  = all(some(`^# /`), sections("# /", "# /", keywords("run boot_id kernel expect at old new before way tried")))
	cephAnswers  = some(`^#\w+ \d`)
)

// errorIn returns the error for the first line that does not fit the shape, or nil.
func (s shape) errorIn(program, text string) error {
	if _, unknown := s(text); unknown != "" {
		return unread.Output(program, unknown)
	}
	return nil
}

// Locations judges the output of the script that locates a node's servers.
func Locations(text string) error {
	if err := locations.errorIn("ip neigh show", text); err != nil {
		return err
	}
	return ownAddresses.errorIn("ip -o addr", text)
}

// RebootNotes judges the records of a reboot and of a kernel pin, each of which follows a heading with its path.
func RebootNotes(text string) error { return rebootNotes.errorIn("/var/lib/pxrun", text) }

// CephAnswers judges whether the output of a query has any of Ceph's answers. CephGate judges those answers.
func CephAnswers(text string) error { return cephAnswers.errorIn("ceph", text) }

// Record is the unread content of an essential file that pxrun has written and can no longer parse.
func Record(file string, content []byte) Unread {
	return Unread{Error: unread.Output(file, string(content)), Weight: Essential}
}
