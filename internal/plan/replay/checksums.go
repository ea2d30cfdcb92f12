package replay

import (
	"cmp"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a Lua runbook reads a password file and fails later. The result of a read is its "answer", and there are three:
//
//  1. The first answer is the one that the script got.
//  2. The read is repeated when the run stops. If this answer differs, the run itself may have changed the file.
//  3. The read is repeated at the resume. If this answer differs from the second, somebody else has changed the file.
//
// A secret answer is never stored. Other data from a host stays in a private file on the controller, which another controller
// cannot read. So answers are compared by their checksums. An ordinary checksum goes into the journal, and the checksum of a
// secret goes into the private file.

// entryAtStop builds the record of the answer that a call gave when the run stopped.
func (r *reviewer) entryAtStop(c *pastCall, answer Answer) pendingEntry {
	// The fixed answers InEffect and NotInEffect contain no data from a host, so only they may enter the journal.
	belongsInPrivateFile := !isStateVerdict(answer.Value)
	e := pendingEntry{Entry: c.amendment(AnswerAtStop, answer.Value), private: belongsInPrivateFile}
	if answer.Secret {
		e.Value = ""
	}
	if answer.ChecksumText == "" { // Only an answer that was just read from the host has a text to make a checksum of.
		return e
	}
	checksum := r.log.checksumOf(answer.ChecksumText)
	firstChecksumIsInJournal := c.Checksum != ""
	if firstChecksumIsInJournal && !answer.Secret && !secret.InText(answer.Text) {
		e.Checksum = checksum
	} else {
		e.privateChecksum = checksum
	}
	e.Altered = r.answerChangedBeforeStop(c, checksum)
	return e
}

// answerChangedBeforeStop compares the answer at the stop with the first answer: by checksum if possible, and otherwise by value.
func (r *reviewer) answerChangedBeforeStop(c *pastCall, checksumAtStop string) bool {
	if first := r.log.recordedChecksum(c.Entry); first != "" {
		return first != checksumAtStop
	}
	return !r.isFirstAnswerLost(c) && r.hasNewAnswer(c)
}

// checksumOf returns the checksum of an answer, salted with the run's seed.
func (l *Log) checksumOf(answer string) string {
	return resume.Checksum(strconv.FormatUint(l.Seed(), 10), answer)
}

// The private file stores a call's checksum like a result, under the call's key with checksumSuffix appended.
const checksumSuffix = " checksum"

// recordedChecksum returns the checksum of the answer in an entry, or "" if this controller has none.
func (l *Log) recordedChecksum(e Entry) string {
	inPrivateFile := Entry{Scope: e.Scope, Key: e.Key + checksumSuffix, File: e.File}
	return cmp.Or(e.Checksum, l.valueOf(inPrivateFile))
}
