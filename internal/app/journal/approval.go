package journal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// Question is what a run waits for: somebody must approve before it goes on.
type Question struct {
	Number int       `json:"number"` // from 1
	PID    int       `json:"pid"`
	Block  string    `json:"block"`
	Host   string    `json:"host"`
	Since  time.Time `json:"since"`
	// Handover asks whether manual work on the host is done.
	Handover bool `json:"handover,omitempty"`
	// Asks, if set, is a question of its own, which starts no host.
	Asks string `json:"asks,omitempty"`
	// SoFar says what the run has done before the question.
	SoFar []string `json:"so_far,omitempty"`
	// Releases are all hosts that a yes lets start.
	Releases []string `json:"releases,omitempty"`
	// Again says that an earlier process of the run has asked it under the same number.
	Again bool `json:"again,omitempty"`
}

// Hosts names everything that a yes releases.
func (q Question) Hosts() string { return cmp.Or(strings.Join(q.Releases, ", "), q.Host) }

// AnsweredBy reports whether an answer is to this question, whichever process it was given to.
func (q Question) AnsweredBy(a Answer) bool {
	return a.Number == q.Number && (a.PID == q.PID || q.Again)
}

// ID tells the question from every other one of its run.
func (q Question) ID() string { return fmt.Sprintf("%d-%d-%d", q.Since.Unix(), q.PID, q.Number) }

// Answer is what somebody said to it.
type Answer struct {
	Number int       `json:"number"`
	PID    int       `json:"pid"`
	Yes    bool      `json:"yes"`
	By     string    `json:"by"`
	At     time.Time `json:"at"`
}

// NoQuestionError is an approval that nobody waits for.
type NoQuestionError struct{ ID string }

func (e *NoQuestionError) Error() string {
	return fmt.Sprintf("run %s is not waiting for approval", e.ID)
}

const (
	questionFile = "question.json"
	answerFile   = "answer.json"
	// answerPause is waited between two looks for an answer.
	answerPause = 500 * time.Millisecond
	// askWithin limits the wait for an announced question, and askPause is the time between two checks.
	askWithin = 2 * time.Second
	askPause  = 50 * time.Millisecond
)

// Ask writes down a question, waits for its answer by way of Store.AnswerOnly, and returns it. It ends with ctx.
func (r *Run) Ask(ctx context.Context, q Question, sleep func(context.Context, time.Duration) error) (Answer, error) {
	dir := r.Dir()
	if err := writeJSON(dir, questionFile, q); err != nil {
		return Answer{}, err
	}
	defer func() {
		_ = os.Remove(filepath.Join(dir, questionFile))
		_ = os.Remove(filepath.Join(dir, answerFile))
	}()
	for {
		var a Answer
		err := readJSON(dir, answerFile, &a)
		switch {
		case err == nil && q.AnsweredBy(a):
			return a, nil
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return Answer{}, err
		}
		if err := sleep(ctx, answerPause); err != nil {
			return Answer{}, err
		}
	}
}

// AwaitAnnouncedQuestions waits briefly for local runs that have announced a question, but have not called Ask yet.
// A program that reacts to the announcement can be that fast.
func (s *Store) AwaitAnnouncedQuestions(ctx context.Context) error {
	runs, err := s.List()
	if err != nil {
		return err
	}
	deadline := time.Now().Add(askWithin)
	for _, run := range runs {
		for run.State == Running && s.isAboutToAsk(run.ID) && time.Now().Before(deadline) {
			if err := wait.Sleep(ctx, askPause); err != nil {
				return err
			}
		}
	}
	return nil
}

// isAboutToAsk reports whether a running process has logged a question that cannot be answered yet.
func (s *Store) isAboutToAsk(id string) bool {
	if _, waits := s.Waiting(id); waits || !s.busy(id) {
		return false
	}
	record, err := s.Load(id)
	if err != nil {
		return false // a damaged journal must not delay the answer to another run
	}
	_, open := record.History.Terms.Find(func(h event.HostTerms) bool { return h.Attempt.Question != nil })
	return open
}

// AnswerOnly answers the question with an ID; "" stands for any. A run that waits for none is a NoQuestionError.
func (s *Store) AnswerOnly(id, question string, yes bool, by string) (Question, error) {
	var q Question
	err := readJSON(s.folder(id), questionFile, &q)
	if errors.Is(err, fs.ErrNotExist) || err == nil && (!s.busy(id) || question != "" && question != q.ID()) {
		return q, &NoQuestionError{id}
	}
	if err != nil {
		return q, err
	}
	var given Answer
	if readJSON(s.folder(id), answerFile, &given) == nil && q.AnsweredBy(given) {
		return q, &NoQuestionError{id} // it is answered, and the run has not seen that yet
	}
	return q, writeJSON(s.folder(id), answerFile, Answer{Number: q.Number, PID: q.PID, Yes: yes, By: by, At: s.now()})
}

// Waiting is what a run waits for, if it does.
func (s *Store) Waiting(id string) (Question, bool) {
	if m, err := s.readMeta(id); err == nil && m.Remote.live(s.now()) && m.Remote.Question != nil {
		return *m.Remote.Question, true
	}
	var q Question
	waits := s.busy(id) && readJSON(s.folder(id), questionFile, &q) == nil
	return q, waits
}

func writeJSON(dir, name string, v any) error {
	data, err := json.Marshal(v)
	if err == nil {
		err = safefile.WriteFile(filepath.Join(dir, name), append(data, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return nil
}

func readJSON(dir, name string, into any) error {
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err == nil {
		err = json.Unmarshal(data, into)
	}
	if err != nil {
		return fmt.Errorf("journal: %s: %w", name, err)
	}
	return nil
}
