package replay

import (
	"cmp"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a Lua runbook reads a password file and fails later. Its resume must know whether the file has changed, and
// whether the run itself changed it. So the read is repeated when the run stops, and again at the resume. But its result, or
// "answer", is secret and is not stored, so checksums are compared instead. The same goes for an answer that is stored on
// another controller.
//
// An ordinary checksum goes into the journal. The checksum of a secret goes into a private file on the controller.

// entryAtStop builds the record of the answer that a call gave when the run stopped.
func (r *reviewer) entryAtStop(c *pastCall, answer Answer) pendingEntry {
	hasHostData := !isStateVerdict(answer.Value) // A verdict is merely "in effect" or "not in effect".
	e := pendingEntry{Entry: c.amendment(AnswerAtStop, answer.Value), private: hasHostData}
	if answer.Secret {
		e.Value = ""
	}
	if answer.ChecksumText == "" { // Only an answer that was just read from the host has a text to make a checksum of.
		return e
	}
	checksum := r.log.checksumOf(answer.ChecksumText)
	if checksumMayEnterJournal(c, answer) {
		e.Checksum = checksum
	} else {
		e.privateChecksum = checksum
	}
	e.DiffersFromFirst = r.answerChangedBeforeStop(c, checksum)
	return e
}

// checksumMayEnterJournal reports whether the journal has the checksum of the call's first answer, and the new answer has no secret.
func checksumMayEnterJournal(c *pastCall, answer Answer) bool {
	return c.Checksum != "" && !answer.Secret && !secret.InText(answer.Text)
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
