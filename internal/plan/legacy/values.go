package legacy

import "strings"

// Some changes have a sentence among their Before or After values. Saved plans are compared by those values, so the
// sentence must keep its released wording, although messages now use a clearer one. These functions convert between the
// two.

// DisplayedTie converts a stored note about an option that ties a guest to its node into the wording that refusals
// show.
func DisplayedTie(note string) string {
	return strings.NewReplacer(
		"cannot tell what its option", "cannot determine whether the guest's option",
		" needs of a node", " works on another node",
		", which its option", ", which the guest's option",
		"could not be asked", "could not be checked",
		"does not have the processors of", "does not have the same CPU model as",
	).Replace(note)
}

// StoredDiskContents returns the description of a disk to be wiped as saved plans have it.
func StoredDiskContents(saw string) string {
	return strings.NewReplacer(
		"the disk contains the ", "it holds the ",
		"the disk contains osd.", "osd.",
		"an unknown Ceph cluster", "a Ceph cluster that this one knows nothing of",
		", which is down and belongs to no host: its creation was interrupted or is in progress",
		" is on it, down, and part of no host: its creation was cut off, or is under way",
	).Replace(saw)
}
