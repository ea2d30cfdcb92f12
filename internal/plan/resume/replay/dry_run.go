package replay

import (
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Before a Lua runbook is resumed, a review (see ReviewPast) must know what the script would do, for example if one read returned
// another value. It finds out with dry runs. A dry run executes the script with recorded or substituted results, changes nothing,
// and lists the calls that the script makes.
//
// Suppose that a script has read "v1" from a file that now says "v2". The interpreter takes each call of a dry run through these
// methods:
//  1. Visit lists the call, and says whether the review needs its present answer ("v2").
//  2. If so, the interpreter asks the host through Probe, and gives the answer to the review with SetAnswer.
//  3. The script gets the recorded result ("v1") from Replay.
//  4. A call that is new or must run again is not replayed. CountUnreplayed decides whether the dry run continues, and
//     KnownAnswer supplies the host's answer if step 2 has fetched one.
//
// Calls with the same function and arguments have the same Digest, and share the host's answer. An address stands for one call.
// The journal has nothing but that digest, so the interpreter also supplies a Description of each call.

// DryRunFunc runs the script in the scope of a dry run, and returns the error that ended the script.
type DryRunFunc func(*Scope) error

// dryRun holds the settings and the results of one dry run.
type dryRun struct {
	*findings
	replaysAll     bool // even failed calls and work that starts over return their recorded results
	stopsAtNewCall bool // the script ends at the first call that the journal lacks

	// calls has the calls in their order, and reached has the same calls by address.
	calls   []*dryRunCall
	reached map[address]*dryRunCall
	steps   []dryRunStep
	// divergedSteps has the completed steps that now make other calls.
	divergedSteps []string
	// unobservedSteps has the completed steps that cannot be replayed, and of which nothing shows whether they set an outer variable.
	unobservedSteps []string
	// lostSteps has the completed steps whose replay has ended for lack of a result.
	lostSteps       []string
	waits           []dryRunWait
	stepEffects     map[string]StepEffect // of the steps that were not completed
	unreplayedCalls map[string]int        // their number, by digest
	err             error
	// hitScriptBug says that the script has ended with a Lua runtime error.
	hitScriptBug bool
}

// dryRunCall is one call in a dry run.
type dryRunCall struct {
	address
	replayed        bool // the call returned its recorded result
	wouldChange     bool
	inCompletedStep bool     // the call is inside a step that an earlier process has completed
	tasks           []string // see Entry.Tasks
	// record is the recorded call whose result was returned, if the call was replayed.
	record *pastCall
	// reviewTasks is nil, or the argument of Call.SetTaskReview.
	reviewTasks func() []resume.Item
}

// findings is shared by all dry runs of one review. Only one dry run is active at a time, and the mutex of its log
// guards the fields.
type findings struct {
	// descriptions has each call that any dry run has reached.
	descriptions map[address]Description
	// outputUsed has the replayed commands whose output the script has read.
	outputUsed map[address]bool
	// hostAnswers has the answers of the hosts, by the digest of the call. Each host is asked once.
	hostAnswers map[string]Answer
	// sourceDigests has, by the same keys, a digest of each task's arguments and source files, such as templates.
	sourceDigests map[string]string
	// adjustedAnswers has present answers from which the run's own changes were removed, such as its shutdown of a guest.
	adjustedAnswers map[address]Answer
	// needsPresentAnswer has the recorded calls whose present answers are needed.
	needsPresentAnswer map[address]bool
}

// plannedChanges lists the changes that the dry run would make, in an order that does not depend on the timing of
// parallel items. Sending a notification does not count as a change.
func (dry *dryRun) plannedChanges() (changes []address) {
	for _, v := range dry.calls {
		if v.wouldChange && dry.descriptions[v.address].Machine != Notification {
			changes = append(changes, v.address)
		}
	}
	slices.SortStableFunc(changes, func(a, b address) int { return strings.Compare(a.scope, b.scope) })
	return changes
}

func (dry *dryRun) callsByScope() []*dryRunCall {
	return slices.SortedStableFunc(slices.Values(dry.calls), func(a, b *dryRunCall) int { return strings.Compare(a.scope, b.scope) })
}

func (dry *dryRun) reusesResultOf(c *pastCall) bool {
	v := dry.reached[c.address()]
	return v != nil && v.replayed
}

func (dry *dryRun) executesAgain(c *pastCall) bool { return dry.reaches(c) && !dry.reusesResultOf(c) }

func (dry *dryRun) reaches(c *pastCall) bool { return dry.reached[c.address()] != nil }

func (dry *dryRun) failed() bool { return dry.err != nil }

// getsFurther reports whether this dry run passes the point at which the other one failed. If both fail, this one must make
// more calls and more changes, and end at a call that the other never made.
func (dry *dryRun) getsFurther(other *dryRun) bool {
	if !other.failed() {
		return false
	}
	if !dry.failed() {
		return true
	}
	doesMore := len(dry.calls) > len(other.calls) && len(dry.plannedChanges()) > len(other.plannedChanges())
	if !doesMore {
		return false
	}
	last := dry.calls[len(dry.calls)-1] // a detour that ends at the same check is no progress
	return other.reached[last.address] == nil
}

// IsDryRun reports whether the pass is a dry run.
func (l *Log) IsDryRun() bool { return l.dryRun != nil }

// Visit adds the call to its dry run, and reports whether the review needs the call's present answer.
func (c *Call) Visit(describe func() Description) (needsAnswer bool) {
	dry, at := c.scope.dryRun, address{c.scope.name, c.key}
	if _, known := dry.descriptions[at]; !known { // only the thread that holds the interpreter uses this map
		d := describe()
		d.fileWrite = c.fileWrite
		dry.descriptions[at] = d
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.inDryRun = &dryRunCall{address: at, inCompletedStep: c.scope.InCompletedStep()}
	dry.calls = append(dry.calls, c.inDryRun)
	dry.reached[at] = c.inDryRun
	_, answered := dry.hostAnswers[c.Digest]
	_, hasAdjustedAnswer := dry.adjustedAnswers[at]
	return dry.needsPresentAnswer[at] && !answered && !hasAdjustedAnswer && !c.scope.Postpones(dry.descriptions[at].Host)
}

// Recorded gives the call's recorded result, or "", and reports whether the call made a change.
func (c *Call) Recorded() (value string, changed bool) {
	was := c.recordedCall()
	if was == nil {
		return "", false
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	return c.scope.valueOf(was.Entry), was.Kind == ChangeDone
}

// Probe returns a second call with the same Digest, with which the interpreter fetches the present answer. A dry run normally
// just assumes that a task makes a change. The task of a probe is really planned, which shows whether its work is still in place.
func (c *Call) Probe() *Call {
	return &Call{scope: c.scope.inner(c.scope.name), Digest: c.Digest, isProbe: true}
}

// IsProbe reports whether Probe has made the call.
func (c *Call) IsProbe() bool { return c != nil && c.isProbe }

// HasBegun reports whether the call has made or planned a change.
func (c *Call) HasBegun() bool {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	return c.begun
}

// SetAnswer stores the call's present answer for all dry runs.
func (c *Call) SetAnswer(a Answer) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.hostAnswers[c.Digest] = a
}

// SetAdjustedAnswer stores a present answer that leaves out the run's own changes. If the run has stopped guest 100 and a person
// has stopped guest 101, the adjusted list of guests shows only 101 as stopped. The review prefers it to the host's answer.
func (c *Call) SetAdjustedAnswer(a Answer) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.adjustedAnswers[c.inDryRun.address] = a
}

// SetSourceDigest stores the digest of the task's arguments and source files, which reveals an edited template.
func (c *Call) SetSourceDigest(digest string) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.sourceDigests[c.Digest] = digest
}

// ErrDryRunEnded ends a dry run that cannot show anything more.
var ErrDryRunEnded = errors.New("the trial has ended")

// CountUnreplayed counts a call that gets no recorded result. It returns ErrDryRunEnded if the script must stop at this call.
func (c *Call) CountUnreplayed(inParallel bool) error {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	dry := c.scope.dryRun
	dry.unreplayedCalls[c.Digest]++
	if dry.stopsAtNewCall && !c.IsRecorded() && !inParallel { // other parallel items may still have recorded calls
		return ErrDryRunEnded
	}
	// A script may wait in a loop for the effect of a change, which a dry run never makes.
	const maxEqualCalls, maxDistinctCalls = 500, maxPending
	if dry.unreplayedCalls[c.Digest] > maxEqualCalls || len(dry.unreplayedCalls) > maxDistinctCalls {
		return ErrDryRunEnded
	}
	return nil
}

// KnownAnswer returns the data that SetAnswer has stored for an equal call, or "".
func (c *Call) KnownAnswer() string {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	answer := c.scope.dryRun.hostAnswers[c.Digest].Value
	if isStateVerdict(answer) { // For a write, the answer is "in effect" or "not in effect", which the script must not get.
		return ""
	}
	return answer
}

// NoteOutputUsed records that the script has read the output of a replayed command.
func (c *Call) NoteOutputUsed() {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.outputUsed[c.inDryRun.address] = true
}

// SetTaskReview sets the function that reviews the finished tasks inside a retried call, such as a called runbook. It reads from
// the hosts, so it is called only for the dry run that predicts the resume. c may be nil.
func (c *Call) SetTaskReview(review func() []resume.Item) {
	if c != nil && c.inDryRun != nil {
		c.inDryRun.reviewTasks = review
	}
}

// Answer is the result of a read, in several forms. The examples are for a file that contains abc.
type Answer struct {
	Value        string // JSON, which is stored and compared; "" if the answer is unknown
	Text         string // abc, as the user sees it
	SingleString string // abc; "" if the result is not exactly one string
	ChecksumText string // JSON whose checksum is compared with those of earlier answers; "" unless just read from the host

	// A dry run that gets one of these instead of Value shows which later calls depend on the text.
	WithOtherText  string // Value with "0" in place of "abc"
	WithLongerText string // Value with "abc1" in place of "abc"

	Failed      bool // the read has raised an error
	DoNotRecord bool // that error says nothing about the data, like a lost connection, so RecordAnswers omits it
	Secret      bool // the answer contains a known secret
}

// A call such as host:write reads no data, but declares a state. When it is checked again, Answer.Value is one of these verdicts.
const (
	InEffect    = "in effect"
	NotInEffect = "not in effect"
)

func isStateVerdict(value string) bool { return value == InEffect || value == NotInEffect }

// Description has the facts about a call that the journal lacks. The examples are for host:run("apt update") on pve1.
type Description struct {
	Function  string   // "host:run"
	Arguments []string // the texts from which the call's digest is made
	Label     string   // "host:run apt update", for the user
	Host      string   // "pve1", for the user
	Machine   Subject  // "host/pve1"
	Reads     Subject  // what the call reads, such as a file; "" if it is only made for its effect
	fileWrite address  // stands for "the Nth write of this path on these hosts", whatever the content; zero for other calls

	IsCommand bool
	Unchecked bool // the command has check = false, so a bad exit status raises no error
	HasOutput bool // the command has printed text
	Volatile  bool // the command prints the time or random numbers
	Cached    bool // Proxmox VE answers from a cache, which shows a change only after cacheAge

	FirstAnswer Answer // the recorded result
	// ResultIfSuccess is a corrected FirstAnswer.Value: a bad exit status becomes 0, and a missing file becomes an empty one. It is
	// "" if there is nothing to correct. A dry run with it shows whether the bad result has stopped the script.
	ResultIfSuccess string
}

func (d Description) writesFile() bool { return d.fileWrite.key != "" }

// fileID is equal for all writes to the same path on the same hosts.
func (d Description) fileID() string { return d.fileWrite.digest() }
