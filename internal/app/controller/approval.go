package controller

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/runbooks"
)

// A run can pause with a question, such as whether to start the next node. This file implements `pxrun approve`, which
// answers from another process. The answer goes to the state folder if the run is on this machine, and otherwise to the
// run record on the nodes.

// Approve answers the question of a waiting run. word is the run ID as the user typed it, or "" for the only waiting
// run. If r names a site, the run may belong to another controller.
func (c *Controller) Approve(ctx context.Context, r Request, word string, yes bool) (id string, q journal.Question, err error) {
	return c.ApproveOnly(ctx, r, word, "", yes)
}

// ApproveOnly is Approve, but answers only the question with the given ID; "" stands for any.
func (c *Controller) ApproveOnly(ctx context.Context, r Request, word, questionID string, yes bool) (string, journal.Question, error) {
	var q journal.Question
	store, err := c.storeWithQuestions(ctx, r)
	if err != nil {
		return "", q, err
	}

	// First try a run on this machine.
	id, localErr := waitingRun(store, word)
	if localErr == nil {
		if err := c.rejectRealRunInLab(r, store, id); err != nil {
			return id, q, err
		}
		if q, localErr = store.AnswerOnly(id, questionID, yes, c.Owner); localErr == nil {
			return id, q, nil
		}
	}

	// No local run took the answer. Another controller's run can be reached only through the nodes of its site.
	if hasSite := len(r.Files) > 0; !hasSite {
		foundLocalQuestion := q.Number != 0                              // AnswerOnly returns the question even if it cannot store the answer
		if _, waits := store.Waiting(id); waits && !foundLocalQuestion { // The store has only a copy of the run's record.
			return id, q, Invalid("run %s is waiting on another controller: specify its site with -i", id)
		}
		return id, q, c.explainMissingQuestion(r, store, localErr)
	}
	r.Lab = r.Lab || isLabRun(store, id)
	answerErr := localErr // stands if withConnectedSite skips the function, as it does for a lab that is not running
	sessionErr := c.withConnectedSite(ctx, r, func(s *session) error {
		id, q, answerErr = s.answerOnNodes(ctx, store, word, questionID, yes)
		return nil
	})
	return id, q, c.explainMissingQuestion(r, store, cmp.Or(sessionErr, answerErr))
}

// storeWithQuestions returns the site's journals. It first waits briefly for runs that have printed a question but have
// not stored it yet, because a program may answer that fast.
func (c *Controller) storeWithQuestions(ctx context.Context, r Request) (*journal.Store, error) {
	store, err := c.SiteStore(ctx, r)
	if err != nil {
		return nil, err
	}
	return store, store.AwaitAnnouncedQuestions(ctx)
}

// waitingRun resolves a run ID that the user typed. If word is empty, it returns the only waiting run.
func waitingRun(store *journal.Store, word string) (string, error) {
	if word != "" {
		id, err := store.Find(word)
		return id, WithJournalExitCode(err)
	}
	waiting, err := waitingRuns(store)
	if err != nil {
		return "", err
	}
	switch len(waiting) {
	case 0:
		return "", errNobodyWaits
	case 1:
		return waiting[0], nil
	}
	return "", Invalid("%d runs are waiting; specify one: %s\nTo see their questions: pxrun runs", len(waiting), strings.Join(waiting, ", "))
}

var errNobodyWaits = Invalid("no run is waiting for approval\nSee: pxrun runs")

// answerOnNodes answers a run of another controller, which polls its run record on the nodes.
func (s *session) answerOnNodes(
	ctx context.Context, store *journal.Store, word, questionID string, yes bool,
) (id string, q journal.Question, err error) {
	// Copy the records from the nodes into the local store, and look for the run again.
	isNamedRun := func(id string) bool { return word != "" && matchPartialID(word)(id) }
	if err := s.c.warnIfInconclusive(s.pullRecords(ctx, s.hostsWithRecords(), isNamedRun)); err != nil {
		return "", q, err
	}
	if id, err = waitingRun(store, word); err != nil {
		return "", q, err
	}
	run, err := store.Info(id)
	if err != nil {
		return id, q, err
	}
	q, waits := store.Waiting(id)
	waitsElsewhere := waits && run.Remote != nil && run.Lab == s.req.Lab
	if !waitsElsewhere || (questionID != "" && questionID != q.ID()) {
		return id, q, &journal.NoQuestionError{ID: id}
	}
	return id, q, s.hostsWithRecords().Answer(ctx, run.Meta, journal.Answer{Number: q.Number, PID: q.PID, Yes: yes, By: s.c.Owner, At: s.c.Now()})
}

// explainMissingQuestion improves an error which says that there is nothing to answer: the run may have been interrupted since
// it asked. Any other error, and nil, is returned unchanged.
func (c *Controller) explainMissingQuestion(r Request, store *journal.Store, err error) error {
	if none, ok := errors.AsType[*journal.NoQuestionError](err); ok {
		return cmp.Or(interruptedQuestionError(store, none.ID, c.Hint(r)), Invalid("%w", none))
	}
	if errors.Is(err, errNobodyWaits) {
		const newestRun = ""
		return cmp.Or(interruptedQuestionError(store, newestRun, c.Hint(r)), err)
	}
	return err
}

// interruptedQuestionError returns the error for an answer to a run that has stopped and can be resumed, or nil for
// any other run. An empty id means the newest run.
func interruptedQuestionError(store *journal.Store, id, flags string) error {
	if id == "" {
		newest, _ := store.Latest(func(m journal.Meta) bool { return store.InScope(m.ID) })
		id = newest.ID
	}
	if !journal.ValidID(id) {
		return nil
	}
	run, err := store.Info(id)
	if err != nil || !Incomplete(run, true) {
		return nil //nolint:nilerr // the caller has an error already
	}
	return Invalid("run %s has stopped, or was interrupted while it waited, so your answer was not recorded.\n"+
		"Resume the run, and answer if it asks again: pxrun resume %[1]s%s", id, flags)
}

// OpenQuestion returns the open question of a running run according to the local store, or "".
func (c *Controller) OpenQuestion(id string) string {
	store, err := c.Store()
	if err != nil {
		return ""
	}
	q, waits := store.Waiting(id)
	if !waits {
		return ""
	}
	if record, err := store.Load(id); err == nil {
		if asked := record.History.Terms.Of(q.Block, q.Host).Attempt.Question; asked != nil {
			return asked.Reason
		}
	}
	return "an approval is needed before " + q.Hosts()
}

// SiteToAnswer returns the site whose hosts may have open questions: the one that r names, or else the one in the current
// folder. The document is nil if there is no such site. The returned request is r with that site's paths. No secret is read.
func (c *Controller) SiteToAnswer(ctx context.Context, r Request) (Request, *runbooks.Document) {
	named := len(r.Files) > 0
	if _, isSite := runbooks.Peek(r.Paths()); !named && !isSite {
		return r, nil
	}
	doc, problems, err := c.Read(ctx, r, WithoutSecrets)
	if err != nil || problems.HasErrors() {
		c.View.Warn("the site cannot be loaded, so its schedules and hosts were not checked for questions. See: pxrun validate")
		return r, nil
	}
	if named {
		return r, doc
	}
	mayHaveOtherControllers := len(doc.Site.Clusters) > 0 || len(doc.Schedules) > 0
	if !mayHaveOtherControllers { // the hosts are not worth a login that the user has not asked for
		return r, nil
	}
	if r.Lab != c.IsLabRunning(ctx, doc) { // somebody who works in a lab must not approve a real run by accident
		return r, nil
	}
	r.Files = r.Paths()
	return r, doc
}

// WaitingRuns lists the site's runs with an open question, as far as the state folder knows.
func (c *Controller) WaitingRuns(ctx context.Context, r Request) ([]string, error) {
	store, err := c.storeWithQuestions(ctx, r)
	if err != nil {
		return nil, err
	}
	return waitingRuns(store)
}

// PullOpenRuns copies the unfinished runs of other controllers into the state folder.
func (c *Controller) PullOpenRuns(ctx context.Context, r Request) error {
	return c.withConnectedSite(ctx, r, func(s *session) error {
		noFurtherRuns := matchRunIDs() // pullRecords always copies the unfinished runs
		return c.warnIfInconclusive(s.pullRecords(ctx, s.hostsWithRecords(), noFurtherRuns))
	})
}

func waitingRuns(store *journal.Store) (waiting []string, err error) {
	runs, err := store.List()
	for _, r := range runs {
		if _, waits := store.Waiting(r.ID); waits && store.InScope(r.ID) { // the scope excludes other sites' runs
			waiting = append(waiting, r.ID)
		}
	}
	return waiting, err
}
