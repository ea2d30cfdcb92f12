package records

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The pause between two looks for an answer grows from the first to the second.
const minAnswerPause, maxAnswerPause = time.Second, 10 * time.Second

// Ask puts a question into the record and waits for Nodes.Answer. It ends with ctx.
func (m *Mirror) Ask(ctx context.Context, q journal.Question) (journal.Answer, error) {
	m.setQuestion(&q)
	defer m.setQuestion(nil)
	read := transport.Command{Script: answersScript, Argv: []string{Dir + "/" + m.cfg.Run.ID(), strconv.Itoa(q.Number)}}
	m.flush(ctx, 0)
	for began := time.Now(); m.Err() == nil; {
		if err := engine.SystemClock().Sleep(ctx, min(max(time.Since(began)/16, minAnswerPause), maxAnswerPause)); err != nil {
			return journal.Answer{}, err
		}
		m.mu.Lock()
		hosts := slices.DeleteFunc(m.holders(), m.failed)
		m.mu.Unlock()
		for _, host := range hosts {
			within, cancel := context.WithTimeout(ctx, writeWithin)
			text, _ := output(within, m.Conn, host, read) // the next look may do better
			cancel()
			for line := range bytes.Lines(text) {
				var a journal.Answer
				if json.Unmarshal(line, &a) == nil && q.AnsweredBy(a) {
					return a, nil
				}
			}
		}
	}
	return journal.Answer{}, m.Err()
}

func (m *Mirror) setQuestion(q *journal.Question) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.started() {
		m.header.Revision++
		m.header.Question = q
		m.soon()
	}
}

// Answer answers the question of a run that was just pulled. Everybody writes to the hosts in the same order, so the first answer wins; a later
// one is a *journal.NoQuestionError.
func (n Nodes) Answer(ctx context.Context, run journal.Meta, a journal.Answer) error {
	text, err := json.Marshal(a)
	if err != nil {
		return err
	}
	file := fmt.Sprintf("%s/%s/%s.%d.answer", Dir, run.ID, versionOf(run), a.Number)
	command := transport.Command{Script: answerScript, Argv: []string{file, string(text)}, Mutates: true}
	var errs []error
	for _, host := range slices.Sorted(maps.Keys(run.Remote.Sizes)) {
		_, err := output(ctx, n.Connect, host, command)
		if exit, ok := errors.AsType[*transport.ExitError](err); ok && exit.Exit == exitAnswered && !slices.Contains(errs, nil) {
			return &journal.NoQuestionError{ID: run.ID}
		}
		errs = append(errs, err)
	}
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}
