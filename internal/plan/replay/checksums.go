package replay

import (
	"cmp"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resume may lack the first answer to a read. Checksums then show whether the present answer is the same, and whether
// the answer had already changed when the run stopped. The checksum of a secret never enters the journal.

// checksumSuffix follows the key of a call in the controller's file, for a pendingEntry.privateChecksum.
const checksumSuffix = " checksum"

// checksumOf gives Entry.Checksum.
func (l *Log) checksumOf(answer string) string {
	return resume.Checksum(strconv.FormatUint(l.Seed(), 10), answer)
}

// recordedChecksum returns the checksum of the answer in an entry, or "" if this controller has none.
func (l *Log) recordedChecksum(e Entry) string {
	return cmp.Or(e.Checksum, l.valueOf(Entry{Scope: e.Scope, Key: e.Key + checksumSuffix, File: e.File}))
}

// entryAtStop returns the entry for the answer that a call gives when the run has stopped.
func (r *reviewer) entryAtStop(c *pastCall, now Answer) pendingEntry {
	e := pendingEntry{Entry: c.decision(AtStop, now.Value), private: !isEffect(now.Value)}
	if now.Secret {
		e.Value = ""
	}
	if now.Comparable == "" {
		return e
	}
	checksum := r.log.checksumOf(now.Comparable)
	if c.Checksum != "" && !now.Secret && !secret.InText(now.Text) {
		e.Checksum = checksum
	} else {
		e.privateChecksum = checksum
	}
	if first := r.log.recordedChecksum(c.Entry); first != "" {
		e.Altered = first != checksum
	} else {
		e.Altered = r.firstAnswer(c) != "" && r.hasNewAnswer(c)
	}
	return e
}
