package replay

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resume must distinguish the run's own changes from other people's. So each recorded call has up to three answers:
//   - the first answer, which the script received;
//   - the answer at the stop, which RecordAnswers read when the run stopped, and which shows the run's own changes;
//   - the present answer, which also shows what other people have changed since.
//
// For a call that declares a state, such as the content of a file, an answer is only InEffect or NotInEffect. The reads are
// repeated in a dry run.
//
// A secret answer is never stored. Other data from a host stays in a private file on the controller, which another controller
// cannot read. So answers are compared by their checksums. An ordinary checksum goes into the journal, and the checksum of a
// secret goes into the private file.

// RecordAnswers repeats the reads of a run that has stopped, and stores the answers on the controller.
//
// It uses a reviewer, the type with which a resume checks recorded calls against the hosts. Nothing is decided here:
// r.decisions is only the list of journal entries that RecordReview writes.
func RecordAnswers(ctx context.Context, cfg Config, run DryRunFunc) error {
	r := newReviewer(cfg, run)
	r.selectCallsToRecheck() // fills needsPresentAnswer
	if len(r.needsPresentAnswer) == 0 {
		return nil
	}
	stopRecorder{r}.fetchMissingAnswers()
	stopRecorder{r}.repeatCachedReads(ctx)
	for _, c := range r.recordedCalls {
		// The digest of a task's source files, such as templates, lets a resume see that they were edited.
		if sources := r.sourceDigests[c.address().digest()]; sources != "" {
			r.addDecisions(c.amendment(SourcesAtStop, sources))
		}
		if now := r.presentAnswer(c); now.Value != "" && !now.DoNotRecord {
			r.decisions = append(r.decisions, stopRecorder{r}.entryAtStop(c, now))
		}
	}
	r.log.cfg.Review.entries = r.decisions
	return r.log.RecordReview(ctx)
}

// stopRecorder repeats the reads of a run that has stopped.
type stopRecorder struct{ *reviewer }

// fetchMissingAnswers replays the script up to its stop. On the way, it asks the hosts for each needed answer that
// r.hostAnswers lacks.
func (r stopRecorder) fetchMissingAnswers() {
	r.executeDryRun(&dryRun{replaysAll: true, stopsAtNewCall: true}, nil)
}

// cacheAge is how long Proxmox VE may take to show a change: pvestatd reports every ten seconds.
const cacheAge = 12 * time.Second

// repeatCachedReads waits for the cache of Proxmox VE, and fetches again the answers that the run's changes may alter.
func (r stopRecorder) repeatCachedReads(ctx context.Context) {
	cached := lists.Filter(r.recordedCalls, func(c *pastCall) bool { return r.describe(c).Cached && r.past.runMayHaveOverwritten(c) })
	if len(cached) == 0 || r.cfg.Sleep == nil {
		return
	}
	if err := r.cfg.Sleep(ctx, cacheAge); err != nil {
		return
	}
	for _, c := range cached {
		delete(r.hostAnswers, c.address().digest())
	}
	r.fetchMissingAnswers()
}

// entryAtStop builds the record of the answer that a call gave when the run stopped.
func (r stopRecorder) entryAtStop(c *pastCall, answer Answer) pendingEntry {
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
func (r stopRecorder) answerChangedBeforeStop(c *pastCall, checksumAtStop string) bool {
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

// firstAnswer returns "" if the answer is lost.
func (r *reviewer) firstAnswer(c *pastCall) string {
	if declaresState := isStateVerdict(r.presentAnswer(c).Value); declaresState {
		return InEffect // the call has established its state
	}
	return r.describe(c).FirstAnswer.Value
}

// isFirstAnswerLost reports whether the first answer was secret, or is stored on another controller.
func (r *reviewer) isFirstAnswerLost(c *pastCall) bool { return r.firstAnswer(c) == "" }

// answerAtStop returns the answer that was recorded when the run stopped, or "".
func (r *reviewer) answerAtStop(c *pastCall) string { return r.log.valueOf(c.atStop) }

// hasAnswerAtStop is false if, for example, the run was killed or the host could not be reached.
func (r *reviewer) hasAnswerAtStop(c *pastCall) bool { return r.answerAtStop(c) != "" }

// presentAnswer returns the zero Answer if the call was not checked again. Calls with equal arguments share one answer
// from the host, unless they have an adjusted one.
func (r *reviewer) presentAnswer(c *pastCall) Answer {
	if !r.needsPresentAnswer[c.address()] {
		return Answer{}
	}
	if own, has := r.adjustedAnswers[c.address()]; has {
		return own
	}
	return r.hostAnswers[c.address().digest()]
}

// hasAdjustedAnswer reports whether the present answer was computed so that it leaves out the run's own changes. For
// example, a recorded list of guests is updated with the fields that other people have changed.
func (r *reviewer) hasAdjustedAnswer(call *pastCall) bool {
	return r.adjustedAnswers[call.address()].Value != ""
}

// hasNewAnswer reports whether a read returns other data now than at first.
func (r *reviewer) hasNewAnswer(c *pastCall) bool {
	now := r.presentAnswer(c).Value
	return now != "" && !isStateVerdict(now) && now != r.firstAnswer(c)
}

// mayHaveChangedDuringRun reports whether the run itself may have changed the data after reading it. That is ruled out if
// the read still gave its first answer at the stop.
func (r *reviewer) mayHaveChangedDuringRun(c *pastCall) bool {
	return r.answerAtStop(c) != r.firstAnswer(c) && len(r.laterChangesAffecting(c)) > 0
}

// hasChangedDuringRun also requires evidence: the answer at the stop is known.
func (r *reviewer) hasChangedDuringRun(c *pastCall) bool {
	return r.hasAnswerAtStop(c) && r.mayHaveChangedDuringRun(c)
}

// laterChangesAffecting lists the later changes that may have altered the answer of a call.
func (r *reviewer) laterChangesAffecting(c *pastCall) []*pastCall {
	subject := r.describe(c).Reads
	if subject == "" {
		subject = r.machineOf(c)
	}
	return lists.Filter(r.recordedCalls, func(later *pastCall) bool {
		return !later.onlyReads() && later.position > c.position && later.On.mayAlter(subject)
	})
}
