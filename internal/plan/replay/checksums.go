package replay

import (
	"cmp"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// When a Lua runbook is resumed, the result ("answer") that a read first returned may be missing: it was secret, or is
// stored on another controller. Checksums then show whether the host still gives the same answer, and whether the
// answer had already changed when the run stopped. The checksum of a secret never enters the journal. It is kept in a
// private file on the controller.

// The private file stores a call's checksum like a result, under the call's key with checksumSuffix appended.
const checksumSuffix = " checksum"

// checksumOf returns the checksum of an answer, salted with the run's seed.
func (l *Log) checksumOf(answer string) string {
	return resume.Checksum(strconv.FormatUint(l.Seed(), 10), answer)
}

// recordedChecksum returns the checksum of the answer in an entry, or "" if this controller has none.
func (l *Log) recordedChecksum(e Entry) string {
	inPrivateFile := Entry{Scope: e.Scope, Key: e.Key + checksumSuffix, File: e.File}
	return cmp.Or(e.Checksum, l.valueOf(inPrivateFile))
}

// entryAtStop returns the journal entry for a call that was checked again when the run stopped. The parameter now is the
// result of that check: its Value is the form that is stored, and its Text the form for people.
func (r *reviewer) entryAtStop(c *pastCall, now Answer) pendingEntry {
	// Data from a host stays on the controller. The mere fact that a declared state is in effect may enter the journal.
	e := pendingEntry{Entry: c.amendment(AnswerAtStop, now.Value), private: !isStateVerdict(now.Value)}
	if now.Secret {
		e.Value = ""
	}
	if now.ChecksumText == "" {
		return e
	}
	checksum := r.log.checksumOf(now.ChecksumText)
	firstWasPublic := c.Checksum != ""
	mayBePublic := firstWasPublic && !now.Secret && !secret.InText(now.Text)
	if mayBePublic {
		e.Checksum = checksum
	} else {
		e.privateChecksum = checksum
	}
	if first := r.log.recordedChecksum(c.Entry); first != "" {
		e.DiffersFromFirst = first != checksum
	} else {
		// Without a checksum, the answers themselves are compared, if this controller has the first one.
		e.DiffersFromFirst = !r.isFirstAnswerLost(c) && r.hasNewAnswer(c)
	}
	return e
}
